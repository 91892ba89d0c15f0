"""What a consumer needs of psycopg or of an ORM: a connection, and a way to lend its transaction to a handler."""

from __future__ import annotations

import importlib
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from functools import cache
from types import ModuleType
from typing import Any, Generic, TypeVar

from ._errors import Error

Db = TypeVar("Db")
Parameters = Sequence[object] | Mapping[str, object]

# libpq's status outside a transaction.
IDLE = 0


@cache
def libpq() -> ModuleType:
    """psycopg 3 or else psycopg2, as Django chooses."""
    for name in ("psycopg", "psycopg2"):
        with suppress(ImportError):
            return importlib.import_module(name)
    raise Error('handlers need a driver for PostgreSQL: install "psycopg[binary]"')


class Connection(ABC, Generic[Db]):
    """Tailcar's own statements bypass the ORM, which would refuse them after an error, or log them as the service's."""

    def __init__(self, raw: Any) -> None:
        self.raw = raw

    @abstractmethod
    def lend(self) -> AbstractContextManager[Db]:
        """What a handler gets within `transaction`. By its end, all that the handler wrote has reached the server."""

    @contextmanager
    def transaction(self) -> Iterator[None]:
        self.execute("begin")
        try:
            yield
        except BaseException:
            with suppress(libpq().Error):
                self.execute("rollback")
            raise
        self.execute("commit")

    def execute(self, sql: str, parameters: Parameters | None = None) -> Sequence[Any]:
        """Returns the first row, if there is one."""
        with self.raw.cursor() as cursor:
            cursor.execute(sql, parameters)
            return (cursor.description and cursor.fetchone()) or ()

    def is_ready(self) -> bool:
        """Whether a statement would commit at once. A handler may have closed the connection, or left a transaction open."""
        return bool(not self.raw.closed and self.raw.autocommit and self.raw.info.transaction_status == IDLE)

    def close(self) -> None:
        self.raw.close()


class Driver(ABC, Generic[Db]):
    @abstractmethod
    def _connect(self, parameters: Mapping[str, str]) -> Connection[Db]:
        """`parameters` are libpq's. There are none for the database of `_test_parameters`, if the driver knows that."""

    def _before_handler(self) -> None:
        """Where an ORM can drop those of its other connections that are broken."""
        return

    async def _before_async_handler(self) -> None:
        """The same for those that it uses from async code."""
        return

    def _test_parameters(self) -> Mapping[str, str]:
        raise Error("give the fixture the URL of a test database")


class Psycopg(Driver[Any]):
    def _connect(self, parameters: Mapping[str, str]) -> Connection[Any]:
        return _Plain(connect(parameters))


class _Plain(Connection[Any]):
    @contextmanager
    def lend(self) -> Iterator[Any]:
        factories = {name: getattr(self.raw, name) for name in ("row_factory", "cursor_factory") if hasattr(self.raw, name)}
        try:
            yield self.raw
        finally:
            for name, factory in factories.items():
                setattr(self.raw, name, factory)


def connect(parameters: Mapping[str, str]) -> Any:
    raw = libpq().connect(**parameters)
    raw.autocommit = True
    if hasattr(raw, "prepare_threshold"):
        # Some poolers lose prepared statements.
        raw.prepare_threshold = None
    return raw
