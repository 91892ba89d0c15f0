"""Runs the outbox's SQL functions on the connection that a session uses for writes.

The functions are called with SELECT, which a session that routes reads and writes would otherwise send to a replica.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

import sqlalchemy
from sqlalchemy import table, text, update
from sqlalchemy.engine import Connection, Engine, Row
from sqlalchemy.orm import Session, scoped_session

A_WRITE = update(table("job", schema="tailcar_outbox"))
FLUSHES_BEFORE_TEXT = not sqlalchemy.__version__.startswith(("1.", "2.0."))


def execute(db: Connection | Session | scoped_session[Any], sql: str, parameters: Mapping[str, object], *, flush: bool) -> Row[Any]:
    if isinstance(db, Connection):
        return db.execute(text(sql), parameters).one()
    session = db() if isinstance(db, scoped_session) else db
    if flush or FLUSHES_BEFORE_TEXT:
        session._autoflush()
    with _as_if_flushing(session):
        return session.execute(text(sql), parameters, bind_arguments={"clause": A_WRITE}).one()


def writer(session: Session) -> Engine | Connection:
    with _as_if_flushing(session):
        return session.get_bind(clause=A_WRITE)


@contextmanager
def _as_if_flushing(session: Session) -> Iterator[None]:
    """Sets the session's `_flushing` flag, so that a custom `get_bind` takes the statement for a write.

    The routing example in SQLAlchemy's manual, and so most others, recognises a write by this flag or by the statement's clause.
    """
    was_flushing, session._flushing = session._flushing, True
    try:
        yield
    finally:
        session._flushing = was_flushing
