"""Intercepts a session's choice of engine during one attempt, so that its statements run in the job's transaction.

Each engine for the job's database is replaced with a `StandIn`: a SQLAlchemy `Connection` that has the engine's settings, but uses
the job's connection.
"""

from collections.abc import Callable
from typing import Any

from sqlalchemy import Connection, Engine

from .._errors import Error
from .identity import JobsDatabase
from .sample import Sample
from .settings import Settings, pool_listeners
from .stand_in import StandIn

Bind = Engine | Connection


class Router:
    def __init__(self, sample: Sample, database: JobsDatabase, stand_in_for: Callable[[Engine | None], StandIn]) -> None:
        self._sample, self._database, self._stand_in_for = sample, database, stand_in_for
        self.default = stand_in_for(sample.bind)
        self._stand_ins = {sample.bind: self.default}

    def take_over(self, session: Any) -> None:
        if session.in_transaction() and not isinstance(session.get_bind(), StandIn) and session.get_transaction()._connections:
            raise Error("the session factory ran a statement outside the job: move it into an after_begin listener")
        # With this mode, the session's `commit` only releases a savepoint in the job's transaction. The service's session factory
        # was asked for it already, but may have ignored the argument.
        session.join_transaction_mode = "create_savepoint"
        for key, engine in self._sample.binds.items():
            # Engines with the same settings share one `Connection` object, the session's default. Execution options that the
            # handler sets on `session.connection()` then apply to the tables of all those engines.
            is_alike = Settings.of(engine) == self.default.settings
            session._add_bind(key, engine if self._needs_own(engine) else self.default if is_alike else self._stand_in(engine))
        own_get_bind, own_connect = session.get_bind, session._connection_for_bind

        def get_bind(*arguments: Any, **options: Any) -> Bind:
            is_write = session._flushing or getattr(options.get("clause"), "is_dml", False)
            return self._route(own_get_bind(*arguments, **options), is_write=is_write)

        # A caller that names its bind skips `get_bind`, so `_connection_for_bind` has to be intercepted too.
        def connect(bind: Bind, *arguments: Any, **options: Any) -> Any:
            return own_connect(self._route(bind, is_write=False), *arguments, **options)

        session.get_bind, session._connection_for_bind = get_bind, connect

    def _route(self, bind: Bind, *, is_write: bool) -> Bind:
        if isinstance(bind, StandIn):
            return bind
        engine = bind.engine
        # If an engine's server does not respond, `may_guess` allows assuming from its name that it is the job's database. Allow
        # that only for reads and for the session's usual engine for writes. Any other engine may be a shard that is down, whose
        # rows must not be written to the job's database.
        may_guess = not is_write or engine is self._sample.writer
        if self._needs_own(engine) or (
            engine is not self._sample.bind and self._database.differs_from(engine, may_guess=may_guess)
        ):
            return bind
        return self._stand_in(engine)

    def _needs_own(self, engine: Engine) -> bool:
        """Whether the engine has listeners that have not run on the job's connection. Its writes are then refused as strays."""
        applied = self._sample.writer or self._sample.bind
        return any(
            each not in pool_listeners(applied, event)
            for event in ("connect", "checkout")
            for each in pool_listeners(engine, event)
        )

    def _stand_in(self, engine: Engine) -> StandIn:
        if engine not in self._stand_ins:
            self._stand_ins[engine] = self._stand_in_for(engine)
        return self._stand_ins[engine]
