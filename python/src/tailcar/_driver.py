"""The interface between a consumer and the library with which handlers write their rows: psycopg, SQLAlchemy or Django.

A `Driver` belongs to a pipeline, and opens connections. A `Connection` begins a job's transaction, and lends it to the handler in
the form that the library's users expect. The implementation for plain psycopg is at the end of this module.
"""

from __future__ import annotations

import inspect
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from typing import Any, Generic, TypeVar

from ._errors import Error
from ._fence import fenced
from ._handler import Handler, Isolation, Job
from ._libpq import Link, commits_at_once, connect, libpq
from ._login import Login
from ._loop import Awaiter, Loop

Db = TypeVar("Db")
Parameters = Sequence[object] | Mapping[str, object]


class CallbackFailed(Exception):
    """An ORM's callback raised after the job's transaction had committed, so the job is done.

    `__cause__` is the callback's error.
    """


class Connection(ABC):
    """A consumer's connection, on which it runs its own statements and the transactions of its handlers.

    Tailcar's own statements bypass the ORM, which would refuse them after an error, or log them as the service's.
    """

    def __init__(self, link: Link) -> None:
        self.link = link
        self.default_isolation: Isolation | None = None
        """The isolation level of a transaction that names none. It is `None` until a worker has asked the server for it."""

    @abstractmethod
    def lend(self, handler: Handler, job: Job[Any], loop: Loop) -> None:
        """Runs the handler on this connection, inside the block of `transaction`.

        When this returns, everything that the handler wrote has reached the server, and the handler can write no more.
        """

    def prepare(self, handler: Handler) -> Isolation | None:
        """Returns the isolation level for the handler's transaction. It is called before `transaction`."""
        return handler.isolation

    @contextmanager
    def transaction(self, isolation: Isolation | None) -> Iterator[None]:
        self.link.begin()
        try:
            self.set_isolation(isolation)
            yield
        except BaseException:
            with suppress(libpq().Error):
                self.link.end("rollback")
            raise
        self.link.end("commit")

    def set_isolation(self, isolation: Isolation | None) -> None:
        if isolation:
            self.execute(f"set transaction isolation level {isolation}")

    def execute(self, sql: str, parameters: Parameters | None = None) -> Sequence[Any]:
        """Returns the first row, if there is one."""
        with self.link.cursor() as cursor:
            cursor.execute(sql, parameters)
            return (cursor.description and cursor.fetchone()) or ()

    def is_ready(self) -> bool:
        """Whether the connection can serve another job: it is open, in autocommit mode, and outside any transaction."""
        return commits_at_once(self.link.raw)

    def withheld(self) -> AbstractContextManager[None]:
        """Surrounds a job without a transaction, so that a driver can keep its ORM from using this session for that job."""
        return nullcontext()

    def is_obsolete(self) -> bool:
        """Whether the service's own settings would end this session after a request."""
        return False

    def follow(self, previous: Connection) -> None:
        """Copies what the previous session of the same login has learned from the server, which saves asking for each job."""
        self.default_isolation = previous.default_isolation

    def check_fence(self) -> None:
        """Raises if the installed packages would let a handler write outside its job's transaction. See `_fence`."""
        self.link.check_fence()

    def close(self) -> None:
        self.link.raw.close()


class Driver(ABC, Generic[Db]):
    """Connects a pipeline to one database library. `Db` is the type of the `db` argument that a handler gets."""

    @abstractmethod
    def _connect(self, parameters: Mapping[str, str]) -> Connection:
        """Opens a connection with libpq's `parameters`.

        Empty parameters mean the test database that `_test_parameters` describes, for a driver that has one.
        """

    def _check(self, handler: Handler) -> None:
        """Raises if this driver cannot lend a transaction to `handler`."""
        return

    def _check_packages(self) -> None:
        """Raises if the installed packages would let a handler write outside its transaction. It needs no connection."""
        return

    def _log_in(self, parameters: Mapping[str, str]) -> None:
        """Passes the consumer's login to an ORM that connects by itself, and imports what jobs need. It opens no connection."""
        return

    def _follow(self, login: Login) -> None:
        """Makes an ORM that connects by itself fetch `login` anew for each session.

        A job may first connect hours after the start, when a token has expired or the password has changed.
        """
        return

    def _start(self, set_up: Callable[[Any], None]) -> None:
        """Called when a consumer starts.

        The driver must call `set_up` with each connection that its ORM opens with the consumer's login.
        """
        return

    def _begin_external(self) -> None:
        """Called before a job without a transaction, and before its hook."""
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
        raise Error("give the fixture the URL of a test database")


class Psycopg(Driver[Any]):
    def _connect(self, parameters: Mapping[str, str]) -> Connection:
        return _Plain(connect(parameters))

    def _check(self, handler: Handler) -> None:
        if handler.is_async():
            raise _cannot_be_async(handler)


class _Plain(Connection):
    def lend(self, handler: Handler, job: Job[Any], loop: Loop) -> None:
        with fenced(self.link) as fence:
            if inspect.isawaitable(handler(job, self.link.lend(fence))):
                raise _cannot_be_async(handler)


def _cannot_be_async(handler: Handler) -> TypeError:
    return TypeError(f"{handler} gets a synchronous connection, so it cannot be async. With SQLAlchemy or Django it can")
