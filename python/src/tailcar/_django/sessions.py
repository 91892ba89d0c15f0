"""Manages the database sessions that Django opens by itself, at a job's first query.

A job is treated like a web request: afterwards its sessions are closed as `CONN_MAX_AGE` asks. The others are reset, so that
their settings and locks reach no other job.
"""

import threading
import time
from collections.abc import Callable
from concurrent.futures import wait
from contextlib import suppress
from functools import partial
from typing import Any
from weakref import WeakKeyDictionary, WeakSet

from asgiref.sync import SyncToAsync
from django.db import Error, connections
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.backends.signals import connection_created

from .._libpq import close_and_wait, commits_at_once, is_fresh
from .outages import watch_errors
from .tenant import record_baseline, reset_session

# Django's async ORM runs its queries in a separate thread. This is how long to wait for that thread to close its connections. If
# the thread is still running a query of a handler that was stopped, it closes the connections after that query.
THREAD_SECONDS = 0.5

_reset_at: WeakKeyDictionary[Any, float] = WeakKeyDictionary()


class Sessions:
    def __init__(self, using: str) -> None:
        self.has_pool = False
        """Whether `DATABASES` configures a connection pool for the outbox's database.

        Only jobs in threads use that pool. The main thread, which runs one job at a time, keeps one connection open instead.
        """
        self._using = using
        self._set_up: Callable[[Any], None] = lambda _: None
        self._thread: int | None = None
        self._of_other_threads: WeakSet[BaseDatabaseWrapper] = WeakSet()
        self._recorded: WeakSet[Any] = WeakSet()

    def start(self, set_up: Callable[[Any], None]) -> None:
        self._set_up, self._thread = set_up, threading.get_ident()

    def is_in_main_thread(self) -> bool:
        return threading.get_ident() == self._thread

    def listen(self) -> None:
        """Registers `adopt` as the last receiver of `connection_created`.

        `adopt` records the settings to which a session is reset after each job. Since `adopt` runs last, it sees the values
        that the service's own receivers have set.
        """
        connection_created.disconnect(self.adopt)
        connection_created.connect(self.adopt)

    def close(self, *, only_obsolete: bool) -> None:
        """Closes the sessions of this thread and of the async ORM's thread.

        Threads that the service has started must close their connections themselves, as in a web request.
        """
        self._close_in_this_thread(only_obsolete)
        # asgiref's one thread for the async ORM needs cleaning up only if jobs run one at a time. They then run in
        # `self._thread`, the thread that called `Sessions.start` when the process began to run jobs. If several jobs run at once,
        # each job's async queries run in that job's own thread, whose sessions the line above has closed.
        if self._of_other_threads and self.is_in_main_thread():
            wait([SyncToAsync.single_thread_executor.submit(self._close_in_this_thread, only_obsolete)], THREAD_SECONDS)

    def adopt(self, connection: BaseDatabaseWrapper, **_: object) -> None:
        """Prepares a session that Django has just opened. This is the receiver of `connection_created`."""
        if not self.is_in_main_thread():
            self._of_other_threads.add(connection)
        elif connection.alias == self._using and self.has_pool:
            # The settings ask for a pool, for which Django demands a CONN_MAX_AGE of 0. Tailcar has turned the pool off, so the
            # age of 0 would close the connection after each job. Keep the connection open instead, as the pool would have.
            connection.close_at = None
        if connection.alias == self._using and connection.vendor == "postgresql":
            watch_errors(connection)
            vars(connection)["close_if_health_check_failed"] = partial(_check_health, connection)
            self._set_up(connection.connection)
        # A session that is closed after this job needs no reset, so skip the query that reads its settings.
        is_kept = connection.settings_dict["OPTIONS"].get("pool") or not is_obsolete(connection)
        if is_kept and connection.vendor == "postgresql" and connection.connection not in self._recorded:
            self._recorded.add(connection.connection)
            record_baseline(connection)

    def _close_in_this_thread(self, only_obsolete: bool) -> None:
        for database in connections.all(initialized_only=True):
            ends = not only_obsolete or is_obsolete(database)
            if database.alias == self._using and database.connection:
                if ends or not _was_reset(database):
                    close_and_wait(database.connection, partial(close, database))
            elif ends or (database.vendor == "postgresql" and database.connection and not _was_reset(database)):
                with suppress(Error):
                    database.close()


def _was_reset(database: BaseDatabaseWrapper) -> bool:
    # A transaction that was left open would keep its locks until the next job.
    if was_reset := commits_at_once(database.connection) and reset_session(database):
        _reset_at[database.connection] = time.monotonic()
    return was_reset


def _check_health(database: Any) -> None:
    """Django calls this before each query, and itself tests the session at a job's first."""
    if not database.health_check_done and database.connection:
        database.health_check_done = is_fresh(database.connection, _reset_at.get(database.connection, 0))
        type(database).close_if_health_check_failed(database)


def before_each_session(using: str, update: Callable[[dict[str, Any]], None]) -> None:
    """Calls `update` with the settings of the database `using` before each new session, so that `update` can change the login.

    This patches the class of Django's database backend, since each thread has its own instance of that class.
    """
    backend: Any = type(connections[using])
    original = backend.get_connection_params

    def get_connection_params(database: BaseDatabaseWrapper) -> Any:
        if database.alias == using:
            update(database.settings_dict)
        return original(database)

    backend.get_connection_params = get_connection_params


def is_obsolete(database: BaseDatabaseWrapper) -> bool:
    return database.close_at is not None and time.monotonic() >= database.close_at


def close_with_pool(database: BaseDatabaseWrapper) -> None:
    database.close()
    # Close the pool only if it exists. `close_pool` would first create a pool, which raises if the settings allow none.
    if database.alias in getattr(database, "_connection_pools", (database.alias,)) and hasattr(database, "close_pool"):
        database.close_pool()


def close(database: BaseDatabaseWrapper, *, for_good: bool = False) -> None:
    with suppress(Error):
        database.close()
    # A connection that was closed within `atomic` would never connect again, so remove it and let Django create a new one.
    if (for_good or database.in_atomic_block) and connections[database.alias] is database:
        del connections[database.alias]
