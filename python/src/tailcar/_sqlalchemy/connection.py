"""Tailcar's connection for SQLAlchemy. It makes a session that joins the job's transaction, and runs the handler with it."""

import inspect
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import Any

from sqlalchemy import Engine, NullPool, create_engine
from sqlalchemy.orm import Session

from .._connections.driver import Connection, call_back
from .._errors import Error
from .._guards.unsaved import IS_FAILING
from .._libpq import Link, libpq
from .._libpq.fence import fenced
from .._running.handler import Handler, Isolation, Job
from .._running.loop import Loop
from .after_commit import HeldListeners
from .identity import JobsDatabase
from .router import Router
from .sample import Sample, plain
from .sessions import Sessions, asynchronous
from .settings import Settings, pool_listeners, strictest
from .stand_in import StandIn, StandInDialect, mixed_into
from .transaction import Transaction
from .version import check_version


class SQLAlchemyConnection(Connection):
    _database: JobsDatabase

    def __init__(self, link: Link, sessions: Sessions) -> None:
        super().__init__(link)
        self._sessions = sessions
        # Wrap the connection in an engine once, so that SQLAlchemy prepares it as usual: it registers its types, and calls the
        # listeners that apply to all engines.
        url = f"postgresql+{libpq().__name__}://"
        self._base = create_engine(url, creator=lambda: link.raw, poolclass=NullPool, isolation_level="AUTOCOMMIT").connect()
        self._dialects: list[tuple[object, StandInDialect]] = []
        self._has_null_pool = False
        # `prepare` sets the next two attributes for each attempt.
        self._sample = Sample()
        self._isolation: Isolation | None = None
        self._held: tuple[HeldListeners, Any, Loop] | None = None

    def prepare(self, handler: Handler) -> Isolation | None:
        self._check_out()
        of_engines = (self._settings(engine).isolation for engine in self._sample.engines())
        usual = handler.isolation or strictest(self._sample.isolation, *of_engines)
        self._isolation = strictest(usual, self._sessions.isolations.get(handler.job_type.name))
        return self._isolation

    @contextmanager
    def transaction(self, isolation: Isolation | None, job_opening: str = "") -> Iterator[None]:
        try:
            with super().transaction(isolation, job_opening):
                yield
            if self._held and self._held[0].commits:
                listeners, session, loop = self._held
                with self._sessions.scoped_to(session):
                    call_back(partial(self._call, listeners.release, session, loop))
        finally:
            self._held = None

    def lend(self, handler: Handler, job: Job[Any], loop: Loop) -> None:
        # The order matters. After a failure, `fenced` must exit first: it cancels any statement that a thread of the handler is
        # still running. Closing the session before that would wait for the statement.
        with ExitStack() as open_session, fenced(self.link) as self.fence, self.refusing_strays():
            transaction = Transaction(self.link, self.fence, self._isolation, dict(self._base.info))
            try:
                router = Router(self._sample, self._database, partial(self._stand_in, transaction, handler))
                session = open_session.enter_context(self._session(router, loop))
                self._held = HeldListeners(plain(session)), session, loop
                # Keep the service's `scoped_session` pointing at this session during the commit too, since event listeners may use
                # it then.
                with self._sessions.scoped_to(session):
                    self._run(handler, job, session, loop)
                    # A session that asks for a stricter isolation level than the transaction has gets an error, which the handler
                    # may have caught. Raise it again, so that the job does not commit at the weaker level.
                    transaction.require_isolation(None)
                    self._call(_commit, session, loop)
                    open_session.close()
            finally:
                # Remember the level that the session wanted, so that the next job of this type begins with it.
                self._sessions.isolations[handler.job_type.name] = transaction.wanted_isolation

    def is_obsolete(self) -> bool:
        return self._has_null_pool

    def follow(self, previous: Connection) -> None:
        if isinstance(previous, SQLAlchemyConnection):
            self._database, self._dialects, self._has_null_pool = previous._database, previous._dialects, previous._has_null_pool
        super().follow(previous)

    def prepare_lending(self) -> None:
        super().prepare_lending()
        check_version()
        self._database = JobsDatabase(self.link, self.identity)
        # Try the listeners now, so that a process on whose connection they fail takes no job.
        self._check_out()
        self._call_listeners("checkin")
        if self.is_used_outside_jobs:
            self.baseline.restore(self.link.cursor())

    def reset(self) -> bool:
        self._call_listeners("checkin")
        return super().reset()

    def _check_out(self) -> None:
        """Gives the session what the listeners of the engine's pool give one of its own. `reset` undoes that after each job."""
        self._sample = self._sessions.sample()
        self._call_listeners("connect")
        self._call_listeners("checkout", self._base.connection)

    def _call_listeners(self, event: str, *more: object) -> None:
        # With psycopg2, the previous handler's fence would refuse the listeners' statements.
        self.link.reclaim()
        for listener in pool_listeners(self._sample.writer or self._sample.bind, event):
            self.is_used_outside_jobs = True
            try:
                listener(self.link.raw, self._base.connection._connection_record, *more)
            except Exception as error:
                why = f"the engine's {event} listener failed on the job's connection, which is one of {libpq().__name__}"
                raise Error(f"{why}: make it work there, or give the pipeline the sessions of an engine without it") from error
            self.link.raw.autocommit = True

    def close(self) -> None:
        self._base.invalidate()
        super().close()

    @contextmanager
    def _session(self, router: Router, loop: Loop) -> Iterator[Any]:
        made = self._sessions.make(router.default, self._sample)
        if isinstance(plain(made), Session):
            router.take_over(plain(made))
        if self._sample.is_async:
            try:
                yield made
            finally:
                self._call(_discard, made, loop)
        else:
            with made as session:
                if session is not made:
                    router.take_over(session)
                yield session

    def _run(self, handler: Handler, job: Job[Any], session: object, loop: Loop) -> None:
        if self._sample.suits_async(handler):
            loop.run(self._run_async(handler, job, session))
        elif inspect.isawaitable(handler(job, plain(session))):
            raise TypeError(f"{handler} returned a coroutine: make it, or its decorator, `async def`")

    async def _run_async(self, handler: Handler, job: Job[Any], session: object) -> None:
        # Point the service's `scoped_session` at this session again inside the asyncio task, since its scope may be the current
        # task.
        with self._sessions.scoped_to(session):
            if inspect.isawaitable(returned := handler(job, asynchronous(session))):
                await returned

    def _call(self, step: Callable[[Session], None], session: Any, loop: Loop) -> None:
        """Calls `step` with the session.

        For an `AsyncSession`, `step` runs in the event loop, because the session may also hold async connections to other
        databases.
        """
        if self._sample.is_async:
            loop.run(session.run_sync(step))
        else:
            step(session)

    def _stand_in(self, transaction: Transaction, handler: Handler, engine: Engine | None) -> StandIn:
        settings = self._settings(engine)
        if not handler.isolation:
            transaction.require_isolation(settings.isolation)
        return StandIn(self._dialect(settings), transaction, settings, is_async=self._sample.suits_async(handler))

    def _settings(self, engine: Engine | None) -> Settings:
        if engine is None:
            return Settings()
        self._has_null_pool |= isinstance(engine.pool, NullPool)
        return Settings.of(engine)

    def _dialect(self, settings: Settings) -> StandInDialect:
        """Returns the dialect for `settings`, which is kept between jobs together with its compiled statements.

        The cache is a list and not a dictionary, because a JSON serializer among the arguments need not be hashable.
        """
        for arguments, dialect in self._dialects:
            if arguments == settings.dialect_arguments:
                return dialect
        of_driver: type = type(self._base.dialect)
        dialect = mixed_into(of_driver)(self._base, settings.dialect_arguments)
        self._dialects.append((settings.dialect_arguments, dialect))
        return dialect


def _commit(session: Session) -> None:
    if session.autobegin or session.in_transaction():
        session.commit()


def _discard(session: Session) -> None:
    # The greenlet that runs this cannot see the handler's error, and `close` would report the changes as forgotten.
    vars(session)[IS_FAILING] = True
    session.close()
