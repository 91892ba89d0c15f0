"""The service's own sessions that one attempt has used, whichever factory has made them.

The handler must leave no changes in them. After the attempt they are closed, as after a web request, and never committed.
"""

import asyncio
import sys
import threading
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any, cast
from weakref import WeakKeyDictionary

from sqlalchemy import Connection, Engine, event
from sqlalchemy.orm import Session
from sqlalchemy.util import ScopedRegistry, greenlet_spawn

from .._errors import lost_rows
from .._guards import strays as _strays
from .._guards import unsaved
from .._guards.owner import call_in_context
from .._running import attempt as _attempt
from .._running.loop import outliving_jobs
from . import engines, scope  # noqa: F401
from .sample import plain

User = asyncio.Task[Any] | Future[Any] | threading.Thread

# The event loop keeps only weak references to its tasks.
_closing: set[asyncio.Task[None]] = set()


@dataclass
class _Use:
    user: User
    """The task, the executor's call or the thread that first used the session. It may outlive the job."""
    is_async: bool
    info: dict[Any, Any] | None
    """The `info` of a session that is older than the attempt. The service may hold its objects, so it is not closed."""
    older_transaction: object
    by_handler: bool = False


class JobSessions:
    def __init__(self, attempt: _attempt.Attempt, in_test: bool) -> None:
        self._attempt, self._in_test = attempt, in_test
        self._thread = threading.current_thread()
        self._uses: WeakKeyDictionary[Session, _Use] = WeakKeyDictionary()
        self._registries: dict[object, ScopedRegistry[Any]] = {}
        self.changed: set[Session] = set()
        """Keeps the sessions with changes from being garbage-collected unnoticed."""

    def __enter__(self) -> "JobSessions":
        self._token = scope.of_job.set(self._registry)
        return self

    def __exit__(self, *_: object) -> None:
        for session, use in self._all():
            if not use.is_async and self._is_over(use):
                self._end(session)
        # Reset the variable last, since the listeners that run while a session closes may use the scoped session.
        scope.of_job.reset(self._token)

    def use(self, session: Session, *, is_older: bool = False) -> None:
        if session not in self._uses:
            proxies = sys.modules.get("sqlalchemy.ext.asyncio")
            is_async = proxies is not None and proxies.async_session(session) is not None
            info = dict(session.info) if is_older or session.identity_map else None
            self._uses[session] = _Use(self._user(), is_async, info, session.get_transaction() if is_older else None)
        self._uses[session].by_handler |= self._attempt.is_in_handler()

    def require_saved(self) -> None:
        for session, use in self._all():
            # The changes in a test's own transaction need not be the handler's.
            is_handlers = session in self.changed or not self._is_of_test(session, use)
            # An async session cannot ask the server from here.
            has_changes = unsaved.has_changes if use.is_async else unsaved.would_lose_rows
            if use.by_handler and is_handlers and not _is_lent(session) and self._is_over(use) and has_changes(session):
                raise lost_rows("the handler returned without committing a session")

    def record_write(self, connection: Connection) -> None:
        for session in self._using(connection):
            unsaved.record(session, connection, unsaved.ROWS)
            self.changed.add(session)

    def record_end(self, connection: Connection) -> None:
        for session in self._using(connection):
            if not _is_lent(session):
                unsaved.forget(session)

    async def close_async(self) -> None:
        """Ends the async sessions. That of a task which is still running, as after a failed `gather`, ends with its task."""
        for session, use in self._all():
            if use.is_async and not _is_lent(session):
                if self._is_over(use):
                    await greenlet_spawn(self._end, session)
                elif isinstance(use.user, asyncio.Task):
                    use.user.add_done_callback(partial(self._end_soon, session))

    def _all(self) -> list[tuple[Session, _Use]]:
        """Returns a copy, since the handler's other threads may add sessions meanwhile."""
        sessions = (reference() for reference in self._uses.keyrefs())
        return [(session, use) for session in sessions if session is not None and (use := self._uses.get(session))]

    def _using(self, connection: Connection) -> list[Session]:
        return [session for session, _ in self._all() if (root := session.get_transaction()) and connection in root._connections]

    def _registry(self, own: Any) -> ScopedRegistry[Any]:
        def create() -> Any:
            # The scope may have a session from the import, the lifespan or a test. Jobs that run side by side cannot share it.
            is_older = self._attempt.is_alone and own.has()
            self.use(plain(session := own() if is_older else own.createfunc()), is_older=is_older)
            return session

        return self._registries.get(own) or self._registries.setdefault(own, ScopedRegistry(create, scope.scope_function(own)))

    def _user(self) -> User:
        if asyncio._get_running_loop() and (task := asyncio.current_task()):
            return task
        # An executor's thread outlives a call. Without the attempt's context, the call may use a session that this thread keeps.
        return call_in_context() or threading.current_thread()

    def _is_over(self, use: _Use) -> bool:
        if isinstance(use.user, threading.Thread):
            return use.user is self._thread or not use.user.is_alive()
        return use.user.done() or use.user is self._user()

    def _is_of_test(self, session: Session, use: _Use) -> bool:
        return self._in_test and use.older_transaction is not None and use.older_transaction is session.get_transaction()

    def _end_soon(self, session: Session, _: object) -> None:
        with outliving_jobs():
            _closing.add(task := asyncio.create_task(greenlet_spawn(self._end, session)))
        task.add_done_callback(_closing.discard)

    def _end(self, session: Session) -> None:
        """It never raises, since the job's outcome is decided."""
        use = self._uses.pop(session, None)
        # A test may have begun the transaction, with rows that it has not committed and still needs.
        if use is None or _is_lent(session) or (self._is_of_test(session, use) and session not in self.changed):
            return
        with suppress(Exception):
            if use.info is None:
                # Detach the objects first, as `close` does, or the rollback would expire them.
                session.expunge_all()
            session.rollback()
            if use.info is not None:
                session.info.clear()
                session.info.update(use.info)
                # The next job must not read what this one has loaded. An async session cannot reload an attribute.
                if not self._in_test and not use.is_async:
                    session.expire_all()


def _is_lent(session: Session) -> bool:
    """Whether this is a `transaction` handler's own session, whose choice of engine `Router` has taken over."""
    return "_connection_for_bind" in vars(session)


def _current() -> JobSessions | None:
    return cast(JobSessions | None, attempt.sessions) if (attempt := _attempt.current()) else None


def _use(session: Session, *_: object) -> None:
    if sessions := _current():
        sessions.use(session)


event.listen(Session, "after_transaction_create", _use)
event.listen(Session, "do_orm_execute", lambda state: _use(state.session))


@event.listens_for(Session, "after_attach")
def _add(session: Session, _: object) -> None:
    if sessions := _current():
        sessions.use(session)
        sessions.changed.add(session)


@event.listens_for(Session, "after_transaction_end")
def _release(session: Session, transaction: Any) -> None:
    if transaction.parent is None and (sessions := _current()):
        sessions.changed.discard(session)


@event.listens_for(Engine, "commit")
def _record_end(connection: Connection) -> None:
    if sessions := _current():
        sessions.record_end(connection)


@event.listens_for(Engine, "after_cursor_execute")
def _record_write(connection: Connection, cursor: Any, statement: str, *_: object) -> None:
    if not (sessions := _current()):
        return
    if statement.strip(" \n;").lower() in ("commit", "rollback"):
        sessions.record_end(connection)
    elif _strays.is_write(statement) and cursor.rowcount != 0:
        sessions.record_write(connection)
