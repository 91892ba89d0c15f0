"""The running attempt, as the code that a handler calls sees it: an ORM's listener, for example.

A handler's return does not complete its job by itself. `finish` first checks that the handler was not told to stop, that no
safeguard has refused one of its calls, that it has left no rows unsaved, and that what it has returned can be stored.
"""

from __future__ import annotations

import sys
import threading
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import cache, wraps
from typing import TYPE_CHECKING, Any

from .deadline import require_not_stopped
from .forks import ending_forks
from .output import Continue, Output

if TYPE_CHECKING:
    from .._handler import Handler, Job
    from .._sqlalchemy.job_sessions import JobSessions
    from .strays import Lent

# This attribute of a thread or an executor holds the attempt that has created it.
CREATOR = "_tailcar_attempt"


@dataclass(eq=False)
class Attempt:
    is_alone: bool = True
    """Whether no other job runs in this process meanwhile."""
    token: object = field(default_factory=object)
    """Stands for the attempt where a reference would keep it alive."""
    sessions: JobSessions | None = None
    """The SQLAlchemy sessions that the attempt has used, if the service has SQLAlchemy."""
    checks: dict[object, Callable[[], None]] = field(default_factory=dict)
    """What has to pass when the handler returns, for each of Django's connections on which it commits by hand."""
    lent: Lent | None = None
    """The job's transaction, while the handler holds it."""
    refusal: BaseException | None = None
    """An error that fails the attempt even if the handler catches it, or if it is raised in another thread."""
    handler: Handler | None = None
    job: Job[Any] | None = None
    output: Output | None = None
    """The result or checkpoint that the handler has returned."""
    has_started: bool = False
    has_queried: bool = False
    """Whether Django has sent a statement for this attempt."""
    has_returned: bool = False
    """Whether the handler has done its work, so that a later error, as in a receiver of a signal, must not make it run again."""
    has_ended: bool = False

    def is_in_handler(self) -> bool:
        return self.has_started and not self.has_returned

    def refuse(self, error: BaseException) -> BaseException:
        self.refusal = self.refusal or error
        return error


_current: ContextVar[Attempt | None] = ContextVar("tailcar_attempt", default=None)
is_outside: ContextVar[bool] = ContextVar("tailcar_is_outside", default=False)
"""Whether the running code is within `outside_transaction`."""


def current() -> Attempt | None:
    """Returns the attempt in whose context, or in one of whose threads, the caller runs."""
    attempt: Attempt | None = _current.get() or getattr(threading.current_thread(), CREATOR, None)
    return None if attempt is None or attempt.has_ended else attempt


@contextmanager
def running(*, is_alone: bool, in_test: bool) -> Iterator[Attempt]:
    """Surrounds an attempt and its hook."""
    token = _current.set(attempt := Attempt(is_alone))
    try:
        if (sessions := watch_libraries()) is None:
            yield attempt
        else:
            with sessions(attempt, in_test=in_test) as attempt.sessions:
                yield attempt
    finally:
        attempt.has_ended, attempt.sessions, attempt.job = True, None, None
        _current.reset(token)


def begin(handler: Handler, job: Job[Any]) -> Attempt:
    """Is called just before the handler. It raises if the hook has failed."""
    attempt = current() or Attempt()
    if attempt.refusal:
        raise attempt.refusal
    attempt.handler, attempt.job, attempt.has_started = handler, job, True
    return attempt


def finish(returned: object) -> None:
    """Is called when the user's function has returned, and raises unless its work is whole."""
    if (attempt := current()) and not attempt.has_returned:
        if attempt.refusal:
            raise attempt.refusal
        require_not_stopped(continues=isinstance(returned, Continue))
        if attempt.sessions:
            attempt.sessions.require_saved()
        for check in list(attempt.checks.values()):
            check()
        attempt.output = attempt.handler.output_of(returned) if attempt.handler else None
        attempt.has_returned = True


def output() -> Output | None:
    """Returns what the running attempt's handler has returned, in the form in which it is stored."""
    return attempt.output if (attempt := current()) else None


async def finish_async(handler: Awaitable[object]) -> None:
    """Awaits a handler, and then ends its async sessions, which is possible only in the event loop."""
    sessions = (attempt := current()) and attempt.sessions
    try:
        with ending_forks():
            returned = await handler
        finish(returned)
    finally:
        if sessions:
            await sessions.close_async()


def watch_libraries() -> type[JobSessions] | None:
    """Adds Tailcar's listeners to each ORM that the service has imported, whichever driver its pipeline has."""
    _watch_threads()
    if "django.db" in sys.modules:
        from .._django.strays import watch_connections

        watch_connections(threading.get_ident())
    if "sqlalchemy.orm" not in sys.modules or sys.modules["sqlalchemy"].__version__.startswith("1."):
        return None
    from .._sqlalchemy.job_sessions import JobSessions

    return JobSessions


@cache
def _watch_threads() -> None:
    """Makes each new thread remember the attempt that creates it, since it does not inherit context variables."""

    def recording_creator(initialise: Any) -> Any:
        @wraps(initialise)
        def __init__(created: object, *arguments: Any, **options: Any) -> None:
            # An executor starts its threads on demand. Those of the service's own executor do not belong to the job that is first.
            caller = sys._getframe(1).f_locals.get("self")
            creator = vars(caller).get(CREATOR) if issubclass(type(caller), ThreadPoolExecutor) else _creator()
            initialise(created, *arguments, **options)
            setattr(created, CREATOR, creator)

        return __init__

    for kind in (threading.Thread, ThreadPoolExecutor):
        kind.__init__ = recording_creator(kind.__init__)  # type: ignore[method-assign]


def _creator() -> Attempt | None:
    # `threading.current_thread` would itself create a `Thread` object for a thread that `threading` has not started.
    thread = getattr(threading, "_active", {}).get(threading.get_ident())
    attempt = _current.get() or getattr(thread, CREATOR, None)
    # Jobs that run side by side may come to share a thread, and one must not fail for what another does there.
    return attempt if attempt and attempt.is_alone and not is_outside.get() else None
