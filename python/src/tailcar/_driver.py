"""What a consumer needs of psycopg or of an ORM: a connection, and a way to lend its transaction to a handler."""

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
    """The transaction has committed, and then an ORM's callback raised this error's cause."""


class Connection(ABC):
    """Tailcar's own statements bypass the ORM, which would refuse them after an error, or log them as the service's."""

    def __init__(self, link: Link) -> None:
        self.link = link
        self.default_isolation: Isolation | None = None
        """The level of a transaction that names none, once a worker has asked for it."""

    @abstractmethod
    def lend(self, handler: Handler, job: Job[Any], loop: Loop) -> None:
        """Runs the handler within `transaction`. Afterwards all that it wrote has reached the server, and it can write no more."""

    def prepare(self, handler: Handler) -> Isolation | None:
        """Called before `transaction`, and returns the level for it."""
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
        return commits_at_once(self.link.raw)

    def withheld(self) -> AbstractContextManager[None]:
        """Surrounds a job without a transaction, to which an ORM might otherwise give this session."""
        return nullcontext()

    def is_obsolete(self) -> bool:
        """Whether the service's own settings would end this session after a request."""
        return False

    def follow(self, previous: Connection) -> None:
        """Takes over what the previous session of the same login has found out, so that not every job pays for that."""
        self.default_isolation = previous.default_isolation

    def check_fence(self) -> None:
        """Raises if the installed packages would let a handler write past the fence."""
        self.link.check_fence()

    def close(self) -> None:
        self.link.raw.close()


class Driver(ABC, Generic[Db]):
    """`Db` is what it lends to a handler."""

    @abstractmethod
    def _connect(self, parameters: Mapping[str, str]) -> Connection:
        """`parameters` are libpq's. There are none for the database of `_test_parameters`, if the driver knows that."""

    def _check(self, handler: Handler) -> None:
        """Raises if it cannot lend a transaction to this handler."""
        return

    def _check_packages(self) -> None:
        """Raises if the installed packages would let a handler write outside its transaction. It needs no connection."""
        return

    def _log_in(self, parameters: Mapping[str, str]) -> None:
        """Gives an ORM that connects by itself the consumer's login, and imports what jobs need. It opens no connection."""
        return

    def _follow(self, login: Login) -> None:
        """Has an ORM that connects by itself fetch `login` for each session, since a job may first connect after hours."""
        return

    def _start(self, set_up: Callable[[Any], None]) -> None:
        """Called when a consumer starts. `set_up` is for each connection that the ORM opens with the consumer's login."""
        return

    def _begin_external(self) -> None:
        """Called before a job without a transaction, and before its hook."""
        return

    def _run_external(self, handler: Handler, job: Job[Any], loop: Awaiter) -> None:
        if inspect.isawaitable(returned := handler(job)):
            loop.run(returned)

    def _end_job(self) -> None:
        """Closes those of the service's own connections that it would close after a request."""
        return

    def _close_sessions(self) -> None:
        """Also closes those that it would keep."""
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
