"""Closes Django's connections after a job as `CONN_MAX_AGE` asks, so that their settings and locks reach no other job."""

import threading
import time
from concurrent.futures import wait
from contextlib import suppress
from weakref import WeakSet

from asgiref.sync import SyncToAsync
from django.db import Error, connections
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.backends.signals import connection_created

# The thread of the async ORM may still be busy for a handler that was stopped. It then closes its connections afterwards.
THREAD_SECONDS = 0.5


class Sessions:
    def __init__(self) -> None:
        self._thread = threading.get_ident()
        self._executor = SyncToAsync.single_thread_executor
        self._of_other_threads: WeakSet[BaseDatabaseWrapper] = WeakSet()
        connection_created.connect(self._record)

    def close_obsolete(self) -> None:
        """Covers this thread and that of the async ORM. As in a request, the service's own threads close their own."""
        _close_obsolete()
        if self._of_other_threads:
            wait([self._executor.submit(_close_obsolete)], THREAD_SECONDS)

    def _record(self, connection: BaseDatabaseWrapper, **_: object) -> None:
        if threading.get_ident() != self._thread:
            self._of_other_threads.add(connection)


def is_obsolete(database: BaseDatabaseWrapper) -> bool:
    return database.close_at is not None and time.monotonic() >= database.close_at


def _close_obsolete() -> None:
    """Unlike `close_old_connections`, this waits for no server."""
    for database in filter(is_obsolete, connections.all(initialized_only=True)):
        with suppress(Error):
            database.close()
