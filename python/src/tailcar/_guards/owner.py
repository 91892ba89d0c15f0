"""Tells for which attempt the calling code works, also in the threads that a handler starts."""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import cache, wraps
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from .strays import Lent

# This attribute of a thread or an executor holds the attempt that has created it.
CREATOR = "_tailcar_attempt"


@dataclass(eq=False)
class Owner:
    """An attempt, as the safeguards see it."""

    is_alone: bool = True
    """Whether no other job runs in this process meanwhile."""
    token: object = field(default_factory=object)
    """Stands for the attempt where a reference would keep it alive."""
    checks: dict[object, Callable[[], None]] = field(default_factory=dict)
    """What has to pass when the handler returns, for each of Django's connections on which it commits by hand."""
    lent: Lent | None = None
    """The job's transaction, while the handler holds it."""
    refusal: BaseException | None = None
    """An error that fails the attempt even if the handler catches it, or if it is raised in another thread."""
    has_started: bool = False
    has_returned: bool = False
    """Whether the handler has done its work, so that a later error, as in a receiver of a signal, must not make it run again."""
    has_ended: bool = False

    def is_in_handler(self) -> bool:
        return self.has_started and not self.has_returned

    def refuse(self, error: BaseException) -> BaseException:
        self.refusal = self.refusal or error
        return error


_current: ContextVar[Owner | None] = ContextVar("tailcar_attempt", default=None)
is_outside: ContextVar[bool] = ContextVar("tailcar_is_outside", default=False)
"""Whether the running code is within `outside_transaction`."""


def current() -> Owner | None:
    """Returns the attempt in whose context, or in one of whose threads, the caller runs."""
    attempt: Owner | None = _current.get() or getattr(threading.current_thread(), CREATOR, None)
    return None if attempt is None or attempt.has_ended else attempt


@contextmanager
def owning(attempt: Owner) -> Iterator[None]:
    token = _current.set(attempt)
    try:
        yield
    finally:
        attempt.has_ended = True
        _current.reset(token)


@cache
def watch_threads() -> None:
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


def _creator() -> Owner | None:
    # `threading.current_thread` would itself create a `Thread` object for a thread that `threading` has not started.
    thread = getattr(threading, "_active", {}).get(threading.get_ident())
    attempt = _current.get() or getattr(thread, CREATOR, None)
    # Jobs that run side by side may come to share a thread, and one must not fail for what another does there.
    return attempt if attempt and attempt.is_alone and not is_outside.get() else None
