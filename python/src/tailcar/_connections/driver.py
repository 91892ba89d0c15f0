"""The interface between a consumer and the library with which handlers write their rows: psycopg, SQLAlchemy or Django.

A `Driver` belongs to a pipeline, and opens connections. A `Connection` begins a job's transaction, and passes it to the handler as
the object that the library's users expect, such as a SQLAlchemy `Session`. The code calls that *lending* the connection. The
implementation for plain psycopg is at the end of this module.
"""

from __future__ import annotations

import inspect
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from typing import Any, Generic, TypeVar

from .._errors import Error
from .._guards import strays as _strays
from .._libpq import IDLE, Link, close_and_wait, commits_at_once, connect, libpq
from .._libpq.fence import Fence, fenced
from .._running import attempt as _attempt
from .._running import log as _log
from .._running.handler import Handler, Isolation, Job
from .._running.loop import Awaiter, Loop
from .login import Login
from .session_reset import READ, Baseline

Db = TypeVar("Db")
Parameters = Sequence[object] | Mapping[str, object]


def call_back(callback: Callable[[], object]) -> None:
    """Runs an ORM's callback after the job's commit. Its error is not raised, since nothing would run the remaining ones later."""
    try:
        callback()
    except (Exception, SystemExit) as error:
        report_callback(error)


def report_callback(error: BaseException) -> None:
    """The job is done, so the error is only logged, and shown to the hook if it is the first."""
    if (claim := _log.current_job.get()) and (attempt := _attempt.current()):
        _log.callback_failed(claim, error)
        attempt.error = error if attempt.error is None else attempt.error


class Connection(ABC):
    """A consumer's connection, on which it runs its own statements and the transactions of its handlers.

    Tailcar's own statements bypass the ORM, which would refuse them after an error, or log them as the service's.
    """

    identity: _strays.Identity
    """Which database this is. `prepare_lending` or `follow` sets it, if a handler has a transaction."""
    is_used_outside_jobs = False
    """Whether the service's callbacks or listeners also use this connection outside the transactions of its jobs."""
    baseline: Baseline
    _is_behind_pooler = False

    def __init__(self, link: Link) -> None:
        self.link = link
        self.fence = Fence(link)
        """That of the latest handler."""
        self.local_settings = ""
        """The `set local` statements that stand in for the settings of the session behind a pooler."""
        self.default_isolation: Isolation | None = None
        """The isolation level of a transaction that names none. It is `None` until a worker has asked the server for it."""
        self._closing = ""
        """The reset that belongs into the message which ends the open transaction, if any does."""
        self._was_reset = False

    @abstractmethod
    def lend(self, handler: Handler, job: Job[Any], loop: Loop) -> None:
        """Runs the handler on this connection, inside the block of `transaction`.

        When this returns, everything that the handler wrote has reached the server, and the handler can write no more.
        """

    def prepare(self, handler: Handler) -> Isolation | None:
        """Returns the isolation level for the handler's transaction. It is called before `transaction`."""
        return handler.isolation

    @contextmanager
    def transaction(self, isolation: Isolation | None, job_opening: str = "") -> Iterator[None]:
        """Runs the block in a transaction, which commits unless `finish` has done so. A job's begins with `job_opening`."""
        try:
            with self._begun(isolation, job_opening):
                yield
        except BaseException:
            with suppress(libpq().Error):
                self.link.end("rollback")
            raise
        self.link.end("commit")

    @contextmanager
    def _begun(self, isolation: Isolation | None, job_opening: str) -> Iterator[None]:
        """Begins a transaction, which the caller must end. If the block raises, a reset that is due comes with the rollback."""
        level = f"set transaction isolation level {isolation}; " if isolation else ""
        self._closing, self._was_reset = "", False
        if job_opening and self._is_behind_pooler:
            # The pooler chooses a server connection for this transaction, and may pass it to another client right afterwards. So
            # its state is read in the message that begins the transaction, and restored in the one that ends it.
            self.baseline = Baseline(*self.link.begin(level + READ, job_opening))
            self._closing = self.baseline.own_role + self.baseline.statement()
        else:
            self.link.begin(level + (job_opening or "select"))
            if job_opening and not self.is_used_outside_jobs:
                self._closing = self.baseline.own_role + self.baseline.statement()
        try:
            yield
        except BaseException:
            with suppress(libpq().Error):
                if self._closing and self.link.raw.info.transaction_status != IDLE:
                    self._was_reset = self.link.finish("", "rollback", self._closing)
            raise

    def finish(self, script: str) -> None:
        """Runs the last statements of the block of `transaction`, and perhaps commits in the same round trip."""
        self._was_reset = self.link.finish(script, "commit", self._closing)

    def execute(self, sql: str, parameters: Parameters | None = None) -> Sequence[Any]:
        """Runs one of Tailcar's own statements, and returns its first row, or an empty tuple if it has none."""
        with self.link.cursor() as cursor:
            cursor.execute(sql, parameters)
            return (cursor.description and cursor.fetchone()) or ()

    def is_ready(self) -> bool:
        """Whether the connection can serve another job: it is open, in autocommit mode, and outside any transaction."""
        return commits_at_once(self.link.raw)

    def withheld(self) -> AbstractContextManager[None]:
        """Wraps a job whose handler has no transaction. A subclass may hide this connection from its ORM meanwhile.

        The ORM then opens a new connection for the handler's queries. By default this does nothing.
        """
        return nullcontext()

    def is_obsolete(self) -> bool:
        """Whether the ORM's settings, such as Django's `CONN_MAX_AGE`, ask for this connection to be closed after the job."""
        return False

    def follow(self, previous: Connection) -> None:
        """Copies the cached facts about the server from `previous`, the connection that this one replaces.

        A service that reconnects for each job would otherwise query them each time.
        """
        self.default_isolation, self.identity = previous.default_isolation, previous.identity
        self._is_behind_pooler = previous._is_behind_pooler
        # A connection that is closed after its job needs no baseline of its own, and the old one has no effect on it.
        self.baseline = previous.baseline if self.is_obsolete() else Baseline.read(self.link.cursor())

    def prepare_lending(self) -> None:
        self.check_fence()
        self.identity, self.baseline = _strays.Identity.read(self.link.cursor()), Baseline.read(self.link.cursor())
        self._is_behind_pooler = self.baseline.is_behind_pooler(self.link.raw)

    def reset(self) -> bool:
        """Removes what a job has left in the session, and returns whether the next job may have this connection."""
        return (self._was_reset and not self.is_used_outside_jobs) or self.baseline.restore(self.link.cursor())

    def refusing_strays(self, django: object = None) -> AbstractContextManager[None]:
        return _strays.refusing(_strays.Lent(self.identity, self.link.raw.fileno(), django))

    def check_fence(self) -> None:
        """Raises if the installed packages would let a handler write outside its job's transaction. See `fence`."""
        self.link.check_fence()

    def close(self) -> None:
        self.link.raw.close()


class Driver(ABC, Generic[Db]):
    """Connects a pipeline to one database library. `Db` is the type of the `db` argument that a handler gets."""

    @abstractmethod
    def _connect(self, parameters: Mapping[str, str]) -> Connection:
        """Opens a connection with libpq's `parameters`.

        In tests `parameters` may be empty. The Django driver then connects to Django's test database.
        """

    def _check(self, handler: Handler) -> None:
        """Raises if this driver cannot run `handler` in a transaction. Plain psycopg, for example, refuses an async handler."""
        return

    def _check_packages(self) -> None:
        """Raises if the installed packages would let a handler write outside its transaction. It needs no connection."""
        return

    def _log_in(self, parameters: Mapping[str, str]) -> None:
        """Configures an ORM that opens its own connections, as Django does, to connect with libpq's `parameters`.

        It also imports the modules that jobs need. It opens no connection.
        """
        return

    def _follow(self, login: Login) -> None:
        """Makes an ORM that opens its own connections get fresh credentials from `login` for each of them.

        A job may first connect hours after the start, when a token has expired or the password has changed.
        """
        return

    def _start(self, set_up: Callable[[Any], None]) -> None:
        """Is called once, before this process runs its first job.

        `set_up` applies Tailcar's timeouts to a psycopg connection. The driver must call it for each connection that its ORM opens
        to the outbox's database.
        """
        return

    def _try_login(self, parameters: Callable[[], Mapping[str, str]]) -> None:
        """Opens a session as a handler without a transaction would, and closes it again."""
        if login := parameters():
            raw = libpq().connect(**login)
            close_and_wait(raw, raw.close)

    def _needs_login(self) -> bool:
        """Whether the ORM would have to log in for the first query of a handler that this thread starts now."""
        return False

    def _around_job(self) -> AbstractContextManager[None]:
        """Wraps an attempt and the user's hook, for what the ORM keeps outside its database sessions."""
        return nullcontext()

    def _begin_external(self) -> None:
        """Prepares the ORM for a handler that has no transaction. It is called before the user's `Pipeline.around` hook."""
        return

    def _run_external(self, handler: Handler, job: Job[Any], loop: Awaiter) -> None:
        if inspect.isawaitable(returned := handler(job)):
            loop.run(returned)

    def _end_job(self) -> None:
        """Closes those of the service's own connections that the service would close after a web request."""
        return

    def _close_sessions(self) -> None:
        """Closes the service's own connections, including those that it would keep between web requests."""
        return

    def _test_parameters(self) -> Mapping[str, str]:
        raise Error("pass the fixture the URL of a test database")


class Psycopg(Driver[Any]):
    def _connect(self, parameters: Mapping[str, str]) -> Connection:
        return _Plain(connect(parameters))

    def _check(self, handler: Handler) -> None:
        if handler.is_async():
            raise _cannot_be_async(handler)


class _Plain(Connection):
    def lend(self, handler: Handler, job: Job[Any], loop: Loop) -> None:
        with fenced(self.link) as self.fence, self.refusing_strays():
            if inspect.isawaitable(handler(job, self.link.lend(self.fence))):
                raise _cannot_be_async(handler)


def _cannot_be_async(handler: Handler) -> TypeError:
    return TypeError(f"{handler} gets a synchronous connection, so it cannot be async unless it uses SQLAlchemy or Django")
