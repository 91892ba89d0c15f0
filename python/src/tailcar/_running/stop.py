"""The stop signal, through which a handler learns that it should stop.

Raising an exception in the handler is not enough: that reaches only the main thread, and leaves no chance to save progress.
"""

import asyncio
import logging
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import cache, partial
from typing import NoReturn

log = logging.getLogger("tailcar")


class StopSignal:
    """Says when an attempt should end. Any thread may use it."""

    def __init__(self) -> None:
        # `_flag` is locked once the signal is set, and `_gate` is locked until then. They replace a `threading.Event`, which can
        # deadlock if it is set from the handler of a Unix signal such as SIGALRM.
        self._flag, self._gate = threading.Lock(), threading.Lock()
        self._gate.acquire()
        self._is_watched = False
        self._was_told = False
        """Whether the handler has read the signal as set, or was interrupted. It has then not succeeded, even if it returns."""
        self._interruption: BaseException | None = None
        self._is_final = False
        """Whether the attempt has to end now. The start of a shutdown sets the signal too, but leaves the job its grace period."""
        self._postpone: Callable[[float], None] = lambda _: None
        """Moves the job's timeout back by so many seconds, where the host can."""
        self._wakers: set[Callable[[], object]] = set()

    def is_set(self) -> bool:
        """Whether the handler should stop now."""
        if is_set := self._flag.locked():
            self._was_told = True
        return is_set

    def wait(self, timeout: float | None = None) -> bool:
        """Blocks until the signal is set, or for at most `timeout` seconds. Returns whether the signal is set."""
        if timeout != 0 and asyncio._get_running_loop():
            _warn_of_blocking()
        if not self.is_set() and self._gate.acquire(timeout=-1 if timeout is None else max(timeout, 0)):
            self._gate.release()
        return self.is_set()

    async def wait_async(self, timeout: float | None = None) -> bool:
        """Like `wait`, for async handlers: the event loop goes on meanwhile."""
        loop = asyncio.get_running_loop()
        woken = loop.create_future()
        self._wakers.add(wake := partial(loop.call_soon_threadsafe, woken.cancel))
        try:
            if not self.is_set():
                await asyncio.wait([woken], timeout=timeout)
        finally:
            self._wakers.discard(wake)
        return self.is_set()

    def _interrupt(self, error: BaseException) -> NoReturn:
        """Sets the signal, and raises `error` in the handler. It is called from the handler of a Unix signal."""
        self._was_told, self._interruption = True, error
        self._set()
        raise error

    def _set(self, *, is_final: bool = True) -> None:
        if is_final:
            self._is_final = True
        if self._flag.acquire(blocking=False):
            self._gate.release()
            for wake in self._wakers.copy():
                # The waiter's event loop may have been closed.
                with suppress(RuntimeError):
                    wake()


@cache
def _warn_of_blocking() -> None:
    log.warning("an async handler called `stop.wait`, which blocks all other async jobs: use `await stop.wait_async(…)`")


_current: ContextVar[StopSignal] = ContextVar("tailcar_stop")


def stop_signal() -> StopSignal:
    """Returns the running job's stop signal. It is set at a shutdown, a timeout or a cancellation, and when the attempt has ended.

    A handler that has read the signal as set has not succeeded, whether it then raises or returns. If the worker is shutting down,
    that costs the job no attempt, and a `Continue` that it returns still commits.

    Call this function in the handler, and pass the signal to any thread that you start. Outside a job the signal is never set.
    """
    signal = current()
    signal._is_watched = True
    return signal


@contextmanager
def signalled_by(signal: StopSignal) -> Iterator[None]:
    """Makes `signal` the current stop signal during an attempt, and sets it at the end for any threads that are still running."""
    token = _current.set(signal)
    try:
        yield
    finally:
        signal._set()
        _current.reset(token)


def current() -> StopSignal:
    """Returns the current stop signal for Tailcar's own use.

    Unlike `stop_signal`, it does not set `_is_watched`. A worker reads that flag to tell whether a handler that has failed during a
    shutdown may have been reacting to the signal.
    """
    return _current.get(None) or StopSignal()
