"""Stores why a consumer cannot start, for `tailcar status` and the console. No job records that, since none is claimed."""

import logging

from .._connections.database import Database
from .._running.failure import explain

log = logging.getLogger("tailcar")

RECORD = """insert into tailcar_outbox.tailcar_start_failure (destination, error) values (%s, %s)
                on conflict (destination) do update set error = excluded.error, failed_at = excluded.failed_at"""
CLEAR = "delete from tailcar_outbox.tailcar_start_failure where destination = %s"


def record(database: Database, destination: str, error: BaseException) -> None:
    _try(database, RECORD, destination, explain(error))


def clear(database: Database, destination: str) -> bool:
    """Deletes the stored error, and returns whether the database has responded."""
    return _try(database, CLEAR, destination)


def _try(database: Database, sql: str, *parameters: str) -> bool:
    try:
        database.call(sql, parameters, patience=0)
    except Exception as error:
        log.warning("failed to record the consumer's startup status: %s", explain(error))
        return False
    return True
