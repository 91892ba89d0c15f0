"""Threads and waits that also work if gevent or eventlet has monkey-patched the standard library.

Tailcar's threads are then *green*: they take turns in one real thread, so a call that blocks for real stops them all. The patch may
come before or after Tailcar's import, and may leave modules out. So look up `select` and `threading` only when they are used.
"""

import _thread
import inspect
import logging
import queue
import select
import sys
import threading
from collections import deque
from collections.abc import Callable, Iterable
from typing import Generic, TypeVar

log = logging.getLogger("tailcar")

T = TypeVar("T")

POLL_SECONDS = 0.02


def _is_patched(function: object) -> bool:
    return not inspect.isbuiltin(function)


def warn_of_async(async_types: Iterable[str], *, side_by_side: bool) -> None:
    """Names what cannot work, at the start of a process.

    With green threads, a running event loop appears to run in every thread, where Django's ORM and `asyncio.run` then raise. If
    only one of `threading` and `select` is patched, a loop that has a thread of its own hangs.
    """
    has_green_threads = _is_patched(threading.get_ident)
    if has_green_threads and "django.db" in sys.modules:
        problem = "cannot use Django's ORM: make them plain functions"
    elif side_by_side and (has_green_threads or _is_patched(select.select)):
        problem = "cannot run concurrently with other jobs, which may fail or hang: run without --threads and batch_concurrency"
    else:
        return
    if names := ", ".join(async_types):
        log.error("gevent or eventlet has patched the service, so its async handlers (%s) %s, or remove the patch", names, problem)


def start_before_import(function: Callable[..., object], *arguments: object) -> None:
    """Starts a daemon thread that `threading` does not list. gevent's patch fails an import if it finds another thread."""
    _thread.start_new_thread(function, arguments)


def sleep(seconds: float) -> None:
    """Unlike `time.sleep`, this lets the other threads run whichever modules have been patched."""
    threading.Event().wait(seconds)


def wait_for_input(descriptor: int) -> None:
    must_poll = _is_patched(threading.get_ident) and not _is_patched(select.select)
    while not select.select([descriptor], [], [], 0 if must_poll else None)[0]:
        sleep(POLL_SECONDS)


class Queue(Generic[T]):
    """Like `queue.SimpleQueue`, whose C version blocks green threads, and whose patched version fails between real ones."""

    def __init__(self) -> None:
        self._items: deque[T] = deque()
        self._count = threading.Semaphore(0)

    def put(self, item: T) -> None:
        self._items.append(item)
        self._count.release()

    def get(self, timeout: float | None = None) -> T:
        if not self._count.acquire(timeout=timeout):
            raise queue.Empty
        return self._items.popleft()

    def empty(self) -> bool:
        return not self._items
