"""Tracks the isolation level, the settings and the savepoints of a job's transaction.

A handler's session has one SQLAlchemy `Connection` (a `StandIn`) for each engine, and they all share this one transaction.
"""

import itertools
from collections.abc import Mapping
from dataclasses import dataclass

from .._errors import Blocked
from .._libpq import IN_TRANSACTION, Link
from .._libpq.fence import Fence
from .._running.handler import Isolation
from .settings import strictest

# Sets each named setting until the end of the transaction. A null value resets the setting to its default.
SET_VARIABLES = "select pg_catalog.set_config(name, value, true) from unnest(%s::text[], %s::text[]) as wanted (name, value)"


@dataclass(frozen=True)
class Savepoint:
    name: str
    variables: Mapping[str, str]
    """The server settings that were in force at this savepoint, and that a rollback to it brings back."""


class Transaction:
    def __init__(self, link: Link, fence: Fence, isolation: Isolation | None, info: dict[object, object]) -> None:
        self.link, self.fence, self.info = link, fence, info
        self.wanted_isolation = isolation
        self._isolation = isolation or "read committed"
        self._variables: Mapping[str, str] = {}
        self._numbers = itertools.count(1)
        # The open savepoints, oldest first. Several SQLAlchemy `Connection` objects share this transaction and may choose the same
        # name, so the key is the connection together with its name for the savepoint.
        self._savepoints: dict[tuple[object, str], Savepoint] = {}
        self._ended_by_others: set[tuple[object, str]] = set()

    def require_isolation(self, level: Isolation | None) -> None:
        """Raises `Blocked` if `level`, or a level required earlier, is stricter than the one with which the transaction began."""
        self.wanted_isolation = strictest(self.wanted_isolation, level)
        if strictest(self.wanted_isolation, self._isolation) != self._isolation:
            raise Blocked(
                f"the session asked for {self.wanted_isolation} after the transaction had begun: "
                f"pass isolation={self.wanted_isolation!r} to pipeline.transaction"
            )

    def set_variables(self, wanted: Mapping[str, str]) -> None:
        """Switches to the server settings of the engine whose statement comes next.

        The settings end with the transaction, so a pooler cannot pass them on to another client.
        """
        if names := [name for name in {**self._variables, **wanted} if wanted.get(name) != self._variables.get(name)]:
            with self.fence, self.link.cursor() as cursor:
                if self.link.raw.info.transaction_status == IN_TRANSACTION:
                    cursor.execute(SET_VARIABLES, [names, [wanted.get(name) for name in names]])
                    self._variables = wanted

    def add_savepoint(self, connection: object, name: str) -> str:
        """Records a new savepoint, and returns the name to use for it on the server.

        SQLAlchemy's `name` is unique only within one `Connection` object, and several of those share the job's transaction.
        """
        savepoint = self._savepoints[connection, name] = Savepoint(f"sa_savepoint_{next(self._numbers)}", self._variables)
        return savepoint.name

    def end_savepoint(self, connection: object, name: str) -> Savepoint | None:
        """Forgets a savepoint and returns it, or returns `None` if it has already ended together with an older savepoint.

        A session has a savepoint for each of its `Connection` objects, and ends them in any order. They all lie in one transaction,
        where ending a savepoint also ends the newer ones.
        """
        key = connection, name
        if key in self._ended_by_others:
            return None
        if key not in self._savepoints:
            raise RuntimeError("two sessions on the job's connection ended their transactions out of order")
        while (newest := self._savepoints.popitem())[0] != key:
            if newest[0][0] is not connection:
                self._ended_by_others.add(newest[0])
        return newest[1]

    def rolled_back_to(self, savepoint: Savepoint) -> None:
        self._variables = savepoint.variables
