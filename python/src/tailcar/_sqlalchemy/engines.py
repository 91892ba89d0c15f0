"""Listens to all of the service's engines: refuses their stray writes, and resets a connection that another job has used."""

from typing import Any

from sqlalchemy import Connection, Engine, QueuePool, event
from sqlalchemy.exc import DisconnectionError

from .._connections.session_reset import Baseline
from .._guards import strays as _strays
from .._running import attempt as _attempt
from .settings import own_listeners
from .stand_in import StandIn

# These are keys in the `info` of a pool's connection.
IDENTITY, BASELINE, LAST_ATTEMPT = "tailcar_identity", "tailcar_baseline", "tailcar_attempt"


@event.listens_for(Engine, "before_cursor_execute")
def _refuse_stray(connection: Connection, _: object, statement: str, *__: object) -> None:
    def identity() -> Any:
        if IDENTITY not in connection.info:
            connection.info[IDENTITY] = _strays.Identity.read(connection.connection.cursor())
        return connection.info[IDENTITY]

    if not isinstance(connection, StandIn) and connection.dialect.name == "postgresql":
        _strays.check(statement, identity, "an engine's own connection")


@event.listens_for(QueuePool, "checkout")
def _reset(raw: Any, entry: Any, proxy: Any) -> None:
    """Resets at the checkout and not at the check-in, since a job that commits and goes on expects its own settings to stay."""
    token = attempt.token if (attempt := _attempt.current()) else None
    last, entry.info[LAST_ATTEMPT] = entry.info.get(LAST_ATTEMPT), token
    if last is token or getattr(proxy._pool._dialect, "name", None) != "postgresql":
        return
    try:
        if BASELINE not in entry.info:
            entry.info[BASELINE] = Baseline.read(raw.cursor())
        elif last:
            if not entry.info[BASELINE].restore(raw.cursor()):
                raise LookupError("a pooler has chosen another server connection")
            raw.commit()
            for listener in own_listeners(proxy._pool, "connect"):
                listener(raw, entry)
        raw.commit()
    except Exception as error:
        # The pool then opens a new connection, which needs no reset.
        raise DisconnectionError from error
