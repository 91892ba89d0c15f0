"""The job's transaction, as the connections that stand in for several engines share it."""

import itertools
from collections.abc import Mapping
from dataclasses import dataclass

from .._errors import Blocked
from .._fence import Fence
from .._handler import Isolation
from .._libpq import IN_TRANSACTION, Link
from .settings import strictest

# A null resets it.
SET_VARIABLES = "select pg_catalog.set_config(name, value, true) from unnest(%s::text[], %s::text[]) as wanted (name, value)"


@dataclass(frozen=True)
class Savepoint:
    name: str
    variables: Mapping[str, str]
    """Those that a rollback to it brings back."""


class Transaction:
    def __init__(self, link: Link, fence: Fence, isolation: Isolation | None, info: dict[object, object]) -> None:
        self.link, self.fence, self.info = link, fence, info
        self.wanted_isolation = isolation
        self._isolation = isolation or "read committed"
        self._variables: Mapping[str, str] = {}
        self._numbers = itertools.count(1)
        # By the connection and its own name for each, the oldest first.
        self._savepoints: dict[tuple[object, str], Savepoint] = {}
        self._ended_by_others: set[tuple[object, str]] = set()

    def require_isolation(self, level: Isolation | None) -> None:
        """Raises from now on if the transaction has begun at a weaker one."""
        self.wanted_isolation = strictest(self.wanted_isolation, level)
        if strictest(self.wanted_isolation, self._isolation) != self._isolation:
            raise Blocked(
                f"the session asked for {self.wanted_isolation} after the transaction had begun: "
                f"pass isolation={self.wanted_isolation!r} to pipeline.transaction"
            )

    def set_variables(self, wanted: Mapping[str, str]) -> None:
        """Those of the engine whose statement is next. They end with the transaction, so a pooler passes them to nobody."""
        if names := [name for name in {**self._variables, **wanted} if wanted.get(name) != self._variables.get(name)]:
            with self.fence, self.link.cursor() as cursor:
                if self.link.raw.info.transaction_status == IN_TRANSACTION:
                    cursor.execute(SET_VARIABLES, [names, [wanted.get(name) for name in names]])
                    self._variables = wanted

    def add_savepoint(self, connection: object, name: str) -> str:
        """Returns its name on the server."""
        savepoint = self._savepoints[connection, name] = Savepoint(f"sa_savepoint_{next(self._numbers)}", self._variables)
        return savepoint.name

    def end_savepoint(self, connection: object, name: str) -> Savepoint | None:
        """None if it has ended with an older one. A session ends those of all its connections together, but in any order."""
        key = connection, name
        if key in self._ended_by_others:
            return None
        if key not in self._savepoints:
            raise RuntimeError("two sessions on the job's connection have ended their transactions out of order")
        while (newest := self._savepoints.popitem())[0] != key:
            if newest[0][0] is not connection:
                self._ended_by_others.add(newest[0])
        return newest[1]

    def rolled_back_to(self, savepoint: Savepoint) -> None:
        self._variables = savepoint.variables
