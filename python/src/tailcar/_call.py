"""A call of one of the outbox's functions, on the caller's connection and in the caller's transaction.

It imports a driver only when it is given that driver's connection.
"""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

from ._errors import explaining_old_schema

T = TypeVar("T")

ASYNC_CLASSES = {"AsyncConnection", "AsyncSession", "async_scoped_session"}
SYNC_CLASSES = {"Connection", "Session", "scoped_session"}


@dataclass(frozen=True)
class Call(Generic[T]):
    sql: str
    """Its parameters are written `:name`."""
    parameters: dict[str, object]
    read: Callable[[Sequence[Any]], T]

    def run(self, db: Any) -> T:
        with explaining_old_schema():
            if _is_of("psycopg", SYNC_CLASSES, db):
                from psycopg import Cursor, rows

                # Not `db.cursor()`, whose factories may use other placeholders and rows.
                with Cursor(db, row_factory=rows.tuple_row) as cursor:
                    [row] = cursor.execute(self.in_percent_style(), self.parameters).fetchall()
            elif _is_of("sqlalchemy", SYNC_CLASSES, db):
                from sqlalchemy import text

                row = db.execute(text(self.sql), self.parameters).one()
            elif getattr(db, "vendor", None) == "postgresql":
                with db.cursor() as cursor:
                    cursor.execute(self.in_percent_style(), self.parameters)
                    row = cursor.fetchone()
            else:
                raise _unfit(db)
        return self.read(row)

    async def run_async(self, db: Any) -> T:
        with explaining_old_schema():
            if _is_of("psycopg", ASYNC_CLASSES, db):
                from psycopg import AsyncCursor, rows

                async with AsyncCursor(db, row_factory=rows.tuple_row) as cursor:
                    await cursor.execute(self.in_percent_style(), self.parameters)
                    [row] = await cursor.fetchall()
            elif _is_of("sqlalchemy", ASYNC_CLASSES, db):
                from sqlalchemy import text

                row = (await db.execute(text(self.sql), self.parameters)).one()
            else:
                raise _unfit(db)
        return self.read(row)

    def in_percent_style(self) -> str:
        return re.sub(r":(\w+)", r"%(\1)s", self.sql)


def _is_of(package: str, names: set[str], db: object) -> bool:
    return any(base.__name__ in names and base.__module__.partition(".")[0] == package for base in type(db).__mro__)


def _unfit(db: object) -> TypeError:
    return TypeError(
        f"this call cannot use a {type(db).__module__}.{type(db).__name__}. Plain calls take a psycopg 3 Connection, a SQLAlchemy "
        "Session or Connection, or django.db.connection on PostgreSQL; those that end in _async take an AsyncConnection or "
        "AsyncSession"
    )
