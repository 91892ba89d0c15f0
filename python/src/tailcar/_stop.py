"""Tells a handler that it should stop. An exception reaches only the main thread, and comes too late to save any progress."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar


class StopSignal:
    """Says when an attempt should end. Any thread may use it."""

    def __init__(self) -> None:
        # These are plain locks, since an `Event` can deadlock if a signal handler sets it.
        self._flag, self._gate = threading.Lock(), threading.Lock()
        self._gate.acquire()
        self._is_watched = False

    def is_set(self) -> bool:
        """Whether the handler should stop now."""
        return self._flag.locked()

    def wait(self, timeout: float | None = None) -> bool:
        """Blocks until it is set, or for `timeout` seconds. Returns whether it is set."""
        if not self.is_set() and self._gate.acquire(timeout=-1 if timeout is None else max(timeout, 0)):
            self._gate.release()
        return self.is_set()

    def _set(self) -> None:
        if self._flag.acquire(blocking=False):
            self._gate.release()


_current: ContextVar[StopSignal] = ContextVar("tailcar_stop")


def stop_signal() -> StopSignal:
    """The running job's signal. It is set at a shutdown, a timeout or a cancellation, and when the attempt has ended.

    Raise an exception then, since returning completes the job. During a shutdown that costs no attempt. Call this in the
    handler, and pass the signal to any thread that you start. Outside a job it is never set.
    """
    signal = _current.get(None) or StopSignal()
    signal._is_watched = True
    return signal


@contextmanager
def signalled_by(signal: StopSignal) -> Iterator[None]:
    """Surrounds an attempt."""
    token = _current.set(signal)
    try:
        yield
    finally:
        signal._set()
        _current.reset(token)


def current() -> StopSignal:
    """Unlike `stop_signal`, this does not count as the handler's interest in it."""
    return _current.get(None) or StopSignal()
