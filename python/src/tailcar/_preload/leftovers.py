"""Cleans up after the service's import, before any process is forked.

Forked processes would all share the import's connections, and none would have its threads. Connections that reopen by themselves
are closed. Anything else gets a warning.
"""

import gc
import logging
import os
import socket
import stat
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any

from .threads import lost_by_fork

log = logging.getLogger("tailcar")

REMEDY = "Unless their library handles forks, create them on first use, or turn preloading off"


class Leftovers:
    def __init__(self) -> None:
        """Records the sockets that are connected already, so that those which the service's import opens can be told apart.

        It must be called before the service is imported.
        """
        self._own_connections = _connections()

    def close_or_warn(self) -> None:
        """Closes the connections that reopen at their next use, and warns of the threads and connections that remain."""
        # Close the connections of every known library that has been imported. The pipeline's driver alone would not tell, since a
        # service may use another ORM as well.
        for module, close in CLOSERS.items():
            if module in sys.modules:
                close()
        gc.collect()
        peers = sorted(peer for inode, peer in _connections().items() if inode not in self._own_connections)
        found = {"threads, which do not survive a fork": lost_by_fork(), "connections, which forked processes would share": peers}
        for what, names in found.items():
            if names:
                log.warning("importing the service left behind %s: %s. %s", what, ", ".join(names), REMEDY)


def instances(of: type) -> list[Any]:
    # Avoid `isinstance`, which reads `__class__` and so would evaluate lazy objects such as Django's.
    return [each for each in gc.get_objects() if type.__subclasscheck__(of, type(each))]


def _end_orm_thread() -> None:
    """Replaces asgiref's executor with one that has no thread yet.

    A forked process would lack the old executor's thread, and its `sync_to_async` would wait for ever.
    """
    from asgiref.sync import SyncToAsync

    SyncToAsync.single_thread_executor.shutdown()
    SyncToAsync.single_thread_executor = ThreadPoolExecutor(1)


def _close_django() -> None:
    from django.core.cache.backends.base import BaseCache
    from django.db.backends.base.base import BaseDatabaseWrapper

    from .._django.sessions import close_with_pool

    # Search the heap for connections, since `django.db.connections` knows only those of the current thread.
    for database in instances(BaseDatabaseWrapper):
        database.inc_thread_sharing()
        close_with_pool(database)
        database.dec_thread_sharing()
    for cache in instances(BaseCache):
        cache.close()


def _close_sqlalchemy() -> None:
    """Closes SQLAlchemy's connections. Its sessions, connections and engines all reconnect at their next use."""
    from sqlalchemy import Connection, Engine
    from sqlalchemy.exc import SQLAlchemyError
    from sqlalchemy.orm import Session

    for session in instances(Session):
        # An async session cannot roll back outside its event loop. Its connection then stays open, and is named in the warning.
        with suppress(SQLAlchemyError):
            session.rollback()
    for connection in instances(Connection):
        if not connection.closed and not connection.dialect.is_async and not _is_in_memory(connection.engine.url):
            connection.invalidate()
            connection.rollback()
    for engine in instances(Engine):
        if not _is_in_memory(engine.url):
            engine.dispose(close=not engine.dialect.is_async)


def _close_http() -> None:
    """Closes all connections of `http.client`. That includes the pools of urllib3, and so those of requests and boto3."""
    for connection in instances(sys.modules["http.client"].HTTPConnection):
        connection.close()


def _close_redis() -> None:
    for pool in instances(sys.modules["redis"].ConnectionPool):
        pool.disconnect(inuse_connections=False)


CLOSERS = {
    "asgiref.sync": _end_orm_thread,
    "django.db": _close_django,
    "sqlalchemy": _close_sqlalchemy,
    "http.client": _close_http,
    "redis.connection": _close_redis,
}


def _is_in_memory(url: Any) -> bool:
    """Whether `url` names an in-memory SQLite database, which would be deleted if its connection were closed."""
    return bool(url.get_backend_name() == "sqlite" and url.database in (None, "", ":memory:"))


def _connections() -> dict[int, str]:
    """The peer of each connected stream socket, by its inode."""
    found = {}
    for descriptor in map(int, os.listdir("/proc/self/fd")):
        with suppress(OSError):
            if stat.S_ISSOCK((file := os.fstat(descriptor)).st_mode):
                was_blocking = os.get_blocking(descriptor)
                with socket.socket(fileno=os.dup(descriptor)) as copy:
                    # If the service has called `socket.setdefaulttimeout`, creating `copy` has made the original socket
                    # non-blocking too, since duplicated descriptors share that flag. Restore it.
                    os.set_blocking(descriptor, was_blocking)
                    if copy.type == socket.SOCK_STREAM and (peer := copy.getpeername()):
                        found[file.st_ino] = f"{peer[0]}:{peer[1]}" if isinstance(peer, tuple) else str(peer)
    return found
