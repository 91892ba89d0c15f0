"""Ensures that whatever a handler writes through the connection it was given is part of its job's transaction, or is refused.

A handler may leave a thread or a task behind that still has the connection. A late statement would then commit by itself, or become
part of the next job. So each attempt gets a *fence*: a lock that every statement must take, and that raises an error once the
attempt has ended.

The lock exists only in this Python process. It sets nothing on the server, and so also works behind a pooler.
"""

import os
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress

from .._errors import Error
from . import IDLE, Link, libpq

# How long a failed attempt waits for a statement that one of its threads is still running.
GRACE_SECONDS = 0.1
REVOKED = "the connection belongs to a handler that has already finished: wait for your threads and tasks before you return"


class Fence:
    """A lock that each SQL statement of a handler must take. Taking it raises once the job's transaction has ended.

    So a thread or task that outlives its handler cannot write outside that transaction.
    """

    def __init__(self, link: Link) -> None:
        self.is_closed = False
        self._link = link
        # An `RLock` would not do, since only the thread that took it can release it. psycopg holds this lock for the whole of a
        # `cursor.stream()`, which may be finished in another thread.
        self._lock = threading.Lock()
        self._holder: int | None = None
        self._exempt: int | None = None
        self._used_at = time.monotonic()
        self.longest_pause = 0.0
        """The most seconds that have passed before one of the handler's statements, or before it returned."""

    def __enter__(self) -> None:
        self._lock.acquire()
        self._end_pause()
        self._holder = threading.get_ident()
        if self._holder == self._exempt:
            return
        try:
            self.require_open()
            if self._link.raw.info.transaction_status == IDLE:
                raise libpq().InterfaceError("the handler ended its job's transaction, so it cannot run any more statements")
        except BaseException:
            self.__exit__()
            raise

    def __exit__(self, *_: object) -> None:
        self._holder, self._used_at = None, time.monotonic()
        self._lock.release()

    def is_held_here(self) -> bool:
        return self._holder == threading.get_ident()

    @contextmanager
    def exempting_this_thread(self) -> Iterator[None]:
        """Lets the current thread run statements although the handler has ended. Django's `on_commit` callbacks need that."""
        self._exempt = threading.get_ident()
        try:
            yield
        finally:
            self._exempt = None

    def require_open(self) -> None:
        if self.is_closed:
            raise libpq().InterfaceError(REVOKED)

    def close(self) -> None:
        """Refuses all further statements of a handler that has succeeded.

        A statement that is still running may finish, and commits with the job.
        """
        self.is_closed = True
        with nullcontext() if self.is_held_here() else self._lock:
            self._end_pause()
            if self._link.is_busy():
                raise Error("the handler returned in the middle of a stream, a copy or a pipeline")

    def abort(self) -> None:
        """Refuses all further statements of a handler that has failed.

        If one of its statements is still running, this closes the connection, which rolls the transaction back.
        """
        self.is_closed = True
        if self._is_free() and not self._link.is_busy():
            return
        # Cancel the running statement on the server, or it would keep its locks until it ends.
        with suppress(libpq().Error):
            self._link.cancel()
        # Shut the socket down to wake the thread that waits for the server, and then wait for that thread. Closing the connection
        # at once would free libpq's memory while the thread still uses it.
        with suppress(libpq().Error, OSError), socket.socket(fileno=os.dup(self._link.raw.fileno())) as shared:
            shared.shutdown(socket.SHUT_RDWR)
        self._is_free()
        self._link.raw.close()

    def _end_pause(self) -> None:
        self.longest_pause = max(self.longest_pause, time.monotonic() - self._used_at)

    def _is_free(self) -> bool:
        if is_free := self._lock.acquire(timeout=GRACE_SECONDS):
            self._lock.release()
        return is_free


@contextmanager
def fenced(link: Link) -> Iterator[Fence]:
    fence = Fence(link)
    try:
        yield fence
        fence.close()
    except BaseException:
        fence.abort()
        raise
