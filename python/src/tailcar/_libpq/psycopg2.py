"""Adapts psycopg2 to the protocol `Link`. A handler gets the connection itself, since psycopg2's C functions accept no proxy.

Each attempt has a `Fence`, a lock that refuses statements once the attempt has ended. A cursor remembers the fence of the attempt
that created it. The connection cannot, since all handlers get the same object. So no handler gets a connection whose reference
count shows that an earlier handler's thread or task still holds it.
"""

import sys
import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import cache
from typing import Any

from psycopg2 import Error, extensions

from . import ACTIVE, Ending
from .fence import Fence

# psycopg2 sets `closed` to this value when a connection is lost, as opposed to closed on purpose.
LOST = 2
STATEMENTS = ("execute", "executemany", "callproc", "copy_from", "copy_to", "copy_expert")
STATEMENTS_IF_NAMED = (*STATEMENTS, "fetchone", "fetchmany", "fetchall", "__next__", "scroll", "close")


class LendableConnection(extensions.connection):
    fence: Fence | None = None
    """The lock that the statements of the latest handler must take. It raises once that handler's transaction has ended."""
    owner: int | None = None
    """The id of Tailcar's own thread once the handler has ended, or else `None`. That thread's statements skip `fence`."""
    was_lost = False
    cursor_factory: Any

    def cursor(self, name: Any = None, cursor_factory: Any = None, withhold: bool = False, scrollable: bool | None = None) -> Any:
        factory: Any = cursor_factory or self.cursor_factory or extensions.cursor
        if not self._is_lent():
            return super().cursor(name, factory, withhold, scrollable)
        if not isinstance(factory, type):
            factory = type(factory(self))
        cursor: Any = super().cursor(name, _fenced(factory, STATEMENTS_IF_NAMED if name else STATEMENTS), withhold, scrollable)
        cursor.fence = self.fence
        return cursor

    def commit(self) -> None:
        with self._gate():
            if not self._is_lent():
                super().commit()

    def rollback(self) -> None:
        with self._gate():
            super().rollback()

    def close(self) -> None:
        self.was_lost |= self.closed == LOST
        super().close()

    def _is_lent(self) -> bool:
        return self.fence is not None and self.owner != threading.get_ident()

    def _gate(self) -> AbstractContextManager[None]:
        return self.fence if self.fence and self._is_lent() else nullcontext()


def required_options(given: Mapping[str, Any]) -> dict[str, object]:
    own = given.get("connection_factory", extensions.connection)
    return {"connection_factory": type(own.__name__, (LendableConnection, own), {})}


class Link:
    def __init__(self, raw: LendableConnection) -> None:
        self.raw = raw
        self._cursor_factory = raw.cursor_factory
        self._own_references: int | None = None

    def cursor(self) -> extensions.cursor:
        return extensions.cursor(self.raw)

    def begin(self, script: str, more: str = "") -> Sequence[str]:
        self.raw.autocommit = False
        (cursor := self.cursor()).execute(script)
        row = cursor.fetchone() if more else None
        if more:
            cursor.execute(more)
        return row or ()

    def finish(self, script: str, how: Ending, afterwards: str) -> bool:
        # psycopg2 does not notice that a script ends its transaction, so each leaves another one open for `end`. That also keeps
        # the server connection, and lets `afterwards` be sent by itself, so that its failure is not taken for that of the commit.
        self.cursor().execute(f"{script}; {how}; begin" if afterwards else script)
        if afterwards:
            with suppress(Error):
                self.cursor().execute(f"{afterwards}; commit; begin")
                return True
        return False

    def end(self, how: Ending) -> None:
        getattr(extensions.connection, how)(self.raw)
        # Return to autocommit only if the handler has left no reference to the connection. Tailcar cannot intercept a cursor that
        # was constructed directly instead of by `cursor()`. In autocommit mode, a thread that still has such a cursor could commit
        # rows after its job has ended.
        if self.can_lend():
            self.raw.autocommit = True
        else:
            self.raw.close()

    def lend(self, fence: Fence) -> LendableConnection:
        if self._own_references is None:
            self._own_references = sys.getrefcount(self.raw)
        self.raw.fence, self.raw.owner, self.raw.cursor_factory = fence, None, self._cursor_factory
        return self.raw

    def check_fence(self) -> None:
        """Does nothing. Tailcar guards a psycopg2 connection through documented methods only, so no version needs checking."""

    def reclaim(self) -> None:
        self.raw.owner = threading.get_ident()

    def can_lend(self) -> bool:
        return self._own_references is None or sys.getrefcount(self.raw) <= self._own_references

    def is_busy(self) -> bool:
        return self.raw.info.transaction_status == ACTIVE

    def is_broken(self) -> bool:
        # A connection that Django has opened for itself has the driver's own class, and so lacks `was_lost`.
        return getattr(self.raw, "was_lost", False) or self.raw.closed == LOST

    def cancel(self) -> None:
        self.raw.cancel()


@cache
def _fenced(factory: type, statements: tuple[str, ...]) -> type:
    def fenced(statement: Callable[..., object]) -> Callable[..., object]:
        def run(cursor: Any, *arguments: object, **options: object) -> object:
            # A cursor class may implement one of these methods by calling another, and taking the lock `cursor.fence` a second time
            # would deadlock.
            with nullcontext() if cursor.fence.is_held_here() else cursor.fence:
                return statement(cursor, *arguments, **options)

        return run

    return type(factory.__name__, (factory,), {name: fenced(getattr(factory, name)) for name in statements})
