"""Notices that the worker has begun to shut down, and tells the running jobs, which then have the grace time to end."""

import os
import signal
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

from .._stop import StopSignal


class Shutdown:
    def __init__(self, pipe: int | None) -> None:
        """The parent closes the other end of `pipe` at its shutdown. An older command has no such pipe."""
        self.has_begun = False
        self.terminated_at = float("-inf")
        """When SIGTERM last reached this process."""
        self._pipe = pipe
        self._signals: set[StopSignal] = set()
        if pipe is not None:
            os.set_inheritable(pipe, False)

    def listen(self) -> None:
        # systemd and Heroku send it to every process, but the grace time is the parent's.
        signal.signal(signal.SIGTERM, self._record_termination)
        # A pool of processes ends its own with that signal.
        os.register_at_fork(after_in_child=lambda: signal.signal(signal.SIGTERM, signal.SIG_DFL))
        if self._pipe is not None:
            threading.Thread(target=self._wait, args=[self._pipe], name="tailcar-shutdown", daemon=True).start()

    @contextmanager
    def setting(self, stop: StopSignal) -> Iterator[None]:
        self._signals.add(stop)
        try:
            if self.has_begun:
                stop._set()
            yield
        finally:
            self._signals.discard(stop)

    def _wait(self, pipe: int) -> None:
        os.read(pipe, 1)
        self.has_begun = True
        for stop in self._signals.copy():
            stop._set()

    def _record_termination(self, *_: object) -> None:
        self.terminated_at = time.monotonic()
