"""Adapts psycopg 3 to the protocol `Link`.

Each handler gets a `Connection` object of its own, which wraps the same libpq connection.
"""

from collections.abc import Sequence
from typing import Any

import psycopg
from psycopg import generators
from psycopg.errors import error_from_result
from psycopg.pq.abc import PGresult

from .._errors import unsupported
from . import ACTIVE, IDLE, Ending
from .fence import Fence

CANCEL_SECONDS = 0.3
FATAL_ERROR = psycopg.pq.ExecStatus.FATAL_ERROR
# The private attributes that this module reads or replaces.
PRIVATE = ("_adapters", "_autocommit", "_num_transactions", "_get_tx_start_command", "wait")


def required_options(_: object) -> dict[str, object]:
    return {}


class Link:
    def __init__(self, raw: psycopg.Connection[Any]) -> None:
        self.raw = raw

    def cursor(self) -> psycopg.Cursor[Any]:
        return self.raw.cursor()

    def begin(self, script: str, more: str = "") -> Sequence[str]:
        # Django has turned autocommit off, and expects the `begin` with which psycopg would apply its isolation level.
        results = self._run(f"{'begin' if self.raw.autocommit else self.raw._get_tx_start_command().decode()}; {script}; {more}")
        if not more:
            return ()
        row = next(result for result in results if result.ntuples)
        return [(row.get_value(0, column) or b"").decode(self.raw.info.encoding) for column in range(row.nfields)]

    def finish(self, script: str, how: Ending, afterwards: str) -> bool:
        return self._run(f"{script}; {how}; {afterwards}")[-1].status != FATAL_ERROR and bool(afterwards)

    def end(self, how: Ending) -> None:
        if self.raw.pgconn.transaction_status != IDLE:
            self._run(how)

    def _run(self, script: str) -> list[PGresult]:
        """Raises if a statement fails, unless that follows a commit. A cursor could not tell which."""
        with self.raw.lock:
            self.raw.pgconn.send_query(script.encode(encoding := self.raw.info.encoding))
            results: list[PGresult] = self.raw.wait(generators.execute(self.raw.pgconn))
        for result in results:
            if result.command_status == b"COMMIT":
                break
            if result.status == FATAL_ERROR:
                raise error_from_result(result, encoding)
        return results

    def lend(self, fence: Fence) -> psycopg.Connection[Any]:
        return LentConnection(self.raw, fence)

    def check_fence(self) -> None:
        if missing := [name for name in PRIVATE if not hasattr(self.raw, name)]:
            raise unsupported("psycopg", psycopg.__version__, f"its connections lack {', '.join(missing)}")
        try:
            # A handler's connection must refuse any statement outside a transaction. None is open here, so this has to raise.
            self.lend(Fence(self)).execute("select")
        except psycopg.InterfaceError:
            return
        raise unsupported("psycopg", psycopg.__version__, "a handler could write outside its job's transaction")

    def reclaim(self) -> None:
        """Does nothing, since `lend` gives the handler a separate connection object and leaves `raw` unchanged."""

    def can_lend(self) -> bool:
        return True

    def is_busy(self) -> bool:
        return self.raw.pgconn.transaction_status == ACTIVE or bool(self.raw.pgconn.pipeline_status)

    def is_broken(self) -> bool:
        return self.raw.broken

    def cancel(self) -> None:
        if hasattr(self.raw, "cancel_safe"):
            self.raw.cancel_safe(timeout=CANCEL_SECONDS)
        else:
            self.raw.cancel()


class LentConnection(psycopg.Connection[Any]):
    """The connection object that a handler gets. It shares the libpq connection of `owner`, which is Tailcar's own.

    psycopg's internal lock is replaced with `fence`, a lock that raises once the job's transaction has ended.
    """

    def __init__(self, owner: psycopg.Connection[Any], fence: Fence) -> None:
        # Do not call the base class's constructor, which would redirect the server's notices from the owner to this object.
        # Replacing `lock` is enough to guard the connection, because everything that talks to the server takes that lock first:
        # cursors of all kinds, copies, pipelines and savepoints.
        vars(self).update(vars(owner), _adapters=owner.adapters, lock=fence)
        self._owner, self._fence = owner, fence

    def __del__(self, *_: object) -> None:
        """Does nothing, since the libpq connection belongs to `_owner` and is meant to stay open."""

    @property
    def _autocommit(self) -> bool:  # type: ignore[override]
        # Read the current value from Tailcar's own connection. A copy would be outdated in `on_commit` callbacks, since Django
        # turns autocommit on again before it runs them.
        return self._owner.autocommit

    @property
    def closed(self) -> bool:
        # Count as closed once the attempt has ended, so that a late `close` or `cancel` does not hit the next job.
        return self._fence.is_closed or self._owner.closed

    @property
    def broken(self) -> bool:
        return self._owner.broken

    def close(self) -> None:
        if not self.closed:
            self._owner.close()

    def commit(self) -> None:
        if self._num_transactions:
            # Inside `with db.transaction()`, let psycopg refuse the commit with its own error. The job's transaction then goes on.
            super().commit()
        # A handler's rows may commit only together with its job, so roll back and raise. The server refuses an early commit of the
        # job's transaction too (see `_connections.transaction`). But it would accept one if the handler had rolled back and begun a
        # new transaction.
        self.rollback()
        raise psycopg.ProgrammingError("a handler must not commit: use `with db.transaction()` for a savepoint")
