"""psycopg 3: each handler gets a `Connection` of its own, around the one connection of libpq."""

from typing import Any, Literal

import psycopg

from .._errors import unsupported
from .._fence import Fence
from . import ACTIVE

CANCEL_SECONDS = 0.3
# The private attributes that `LentConnection` reads or replaces.
PRIVATE = ("_adapters", "_autocommit", "_num_transactions")


def required_options(_: object) -> dict[str, object]:
    return {}


class Link:
    def __init__(self, raw: psycopg.Connection[Any]) -> None:
        self.raw = raw

    def cursor(self) -> psycopg.Cursor[Any]:
        return self.raw.cursor()

    def begin(self) -> None:
        self.raw.execute("begin")

    def end(self, how: Literal["commit", "rollback"]) -> None:
        self.raw.execute(how)

    def lend(self, fence: Fence) -> psycopg.Connection[Any]:
        return LentConnection(self.raw, fence)

    def check_fence(self) -> None:
        if missing := [name for name in PRIVATE if not hasattr(self.raw, name)]:
            raise unsupported("psycopg", psycopg.__version__, f"its connections lack {', '.join(missing)}")
        try:
            # Outside a transaction the fence refuses every statement.
            self.lend(Fence(self)).execute("select")
        except psycopg.InterfaceError:
            return
        raise unsupported("psycopg", psycopg.__version__, "a handler could write outside its job's transaction")

    def reclaim(self) -> None:
        """`raw` itself is never lent."""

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
    def __init__(self, owner: psycopg.Connection[Any], fence: Fence) -> None:
        # Not the base's constructor, which would take the server's notices from the owner.
        # Whatever talks to the server takes `lock` first: cursors of all kinds, copies, pipelines and savepoints.
        vars(self).update(vars(owner), _adapters=owner.adapters, lock=fence)
        self._owner, self._fence = owner, fence

    def __del__(self, *_: object) -> None:
        """It is not this object's to close."""

    @property
    def _autocommit(self) -> bool:  # type: ignore[override]
        # Django turns it on again before its callbacks.
        return self._owner.autocommit

    @property
    def closed(self) -> bool:
        # So a late `close` or `cancel` does nothing.
        return self._fence.is_closed or self._owner.closed

    @property
    def broken(self) -> bool:
        return self._owner.broken

    def close(self) -> None:
        if not self.closed:
            self._owner.close()

    def commit(self) -> None:
        if self._num_transactions:
            # Inside `with db.transaction()` psycopg refuses it, and the transaction goes on.
            super().commit()
        # The server would refuse it too, but not in a transaction that the handler has begun itself.
        self.rollback()
        raise psycopg.ProgrammingError("a handler must not commit: use `with db.transaction()` for a savepoint")
