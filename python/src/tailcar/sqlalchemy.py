"""The driver for handlers that write their rows with SQLAlchemy 2. The package `_sqlalchemy` implements it."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING

from sqlalchemy.orm import Session

from ._connections.driver import Connection, Driver
from ._libpq import connect
from ._sqlalchemy.connection import SQLAlchemyConnection
from ._sqlalchemy.sessions import Sessions

if TYPE_CHECKING:
    from sqlalchemy.ext.asyncio import AsyncSession

__all__ = ["SQLAlchemy"]


class SQLAlchemy(Driver[Session]):
    """Gives each handler a `Session`, or an `AsyncSession` if it is async, that runs in its job's transaction.

    `sessions` is your `sessionmaker` or `scoped_session`, or the async version of either. The handler's session has the settings of
    that factory and of its engine. It works inside a savepoint, so the handler can call `commit` and `rollback`, but nothing is
    committed before the job is.
    """

    def __init__(self, sessions: Callable[..., Session | AsyncSession] = Session) -> None:
        if not callable(sessions):
            raise TypeError(f"SQLAlchemy expects a sessionmaker, not {sessions!r}")
        self._sessions = Sessions(sessions)

    @contextmanager
    def _around_job(self) -> Iterator[None]:
        self._sessions.borrow_scoped()
        yield

    def _connect(self, parameters: Mapping[str, str]) -> Connection:
        return SQLAlchemyConnection(connect(parameters), self._sessions)
