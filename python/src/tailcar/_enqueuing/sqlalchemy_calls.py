"""Runs the outbox's SQL functions on the connection that a session uses for writes.

The functions are called with SELECT, which a session that routes reads and writes would otherwise send to a replica.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

import sqlalchemy
from sqlalchemy import table, text, update
from sqlalchemy.engine import Connection, Engine, Row
from sqlalchemy.orm import Session, scoped_session

from .._guards import watch_sessions

A_WRITE = update(table("job", schema="tailcar_outbox"))
FLUSHES_BEFORE_TEXT = not sqlalchemy.__version__.startswith(("1.", "2.0."))
HAS_NOT_WRITTEN = "select pg_current_xact_id_if_assigned() is null"
WITHOUT_CHANGE = (None, 0, "unknown", "finished", "too_late", "unchanged", "known")


def execute(db: Connection | Session | scoped_session[Any], sql: str, parameters: dict[str, object], *, writes: bool) -> Row[Any]:
    db = db() if isinstance(db, scoped_session) else db
    if isinstance(db, Connection):
        return db.execute(text(sql), parameters).one()
    if FLUSHES_BEFORE_TEXT:
        db._autoflush()
    unsaved = watch_sessions() if writes else None
    with _as_if_flushing(db):
        run = partial(db.execute, bind_arguments={"clause": A_WRITE})
        is_late = unsaved and unsaved.may_be_late(db) and run(text(HAS_NOT_WRITTEN)).scalar()
        row = (result := run(text(sql), parameters)).one()
    # A listener may have replaced the result with one that has no connection.
    if unsaved and _has_changed(row) and (connection := getattr(result, "connection", None)):
        unsaved.record(db, connection, unsaved.LATE_CALL if is_late else unsaved.CALL)
    return row


def _has_changed(row: Any) -> bool:
    """Whether the call needs a commit. An enqueue returns a list of ids and one of outcomes, others an outcome or a count."""
    return "CREATED" in row[1] if isinstance(row[0], list) else row[0] not in WITHOUT_CHANGE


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
