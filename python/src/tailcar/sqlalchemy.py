"""Handlers that write their rows with SQLAlchemy 2."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager
from typing import Any

from sqlalchemy import NullPool, create_engine
from sqlalchemy.orm import Session

from ._driver import Connection, Driver, connect, libpq

__all__ = ["SQLAlchemy"]


class SQLAlchemy(Driver[Session]):
    """Gives each handler a `Session`, from your `sessionmaker` if you pass it, but on the consumer's own connection.

    The session works in a savepoint. So its `commit` and `rollback` can be called, and nothing is committed before the job is.
    """

    def __init__(self, sessions: Callable[..., Session] = Session) -> None:
        if not callable(sessions):
            raise TypeError(f"SQLAlchemy takes a sessionmaker, not {sessions!r}")
        self._sessions = sessions

    def _connect(self, parameters: Mapping[str, str]) -> Connection[Session]:
        return _Connection(connect(parameters), self._sessions)


class _Connection(Connection[Session]):
    def __init__(self, raw: Any, sessions: Callable[..., Session]) -> None:
        super().__init__(raw)
        url = f"postgresql+{libpq().__name__}://"
        # An error's text is stored and shown, and its parameters would be the users' data.
        engine = create_engine(url, creator=lambda: raw, poolclass=NullPool, isolation_level="AUTOCOMMIT", hide_parameters=True)
        self._connection = engine.connect()
        self._sessions = sessions

    @contextmanager
    def transaction(self) -> Iterator[None]:
        # The first only tells SQLAlchemy that there is one.
        with closing(self._connection.begin()), super().transaction():
            yield

    @contextmanager
    def lend(self) -> Iterator[Session]:
        # Without `binds`, through which some rows would take another connection.
        with self._sessions(bind=self._connection, binds={}, join_transaction_mode="create_savepoint") as session:
            yield session
            session.commit()

    def is_ready(self) -> bool:
        return super().is_ready() and not (self._connection.closed or self._connection.invalidated)

    def close(self) -> None:
        if not self._connection.closed:
            self._connection.invalidate()
        super().close()
