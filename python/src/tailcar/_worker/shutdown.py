"""Notices that the worker has begun to shut down, and sets the stop signals of the running jobs.

The jobs then have the worker's grace period in which to end.
"""

import os
import signal
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

from .._green import wait_for_input
from .._running.stop import StopSignal


class Shutdown:
    def __init__(self, pipe: int) -> None:
        """Takes a pipe whose other end the worker's parent process closes when it begins to shut down."""
        self.has_begun = False
        self.terminated_at = float("-inf")
        """When SIGTERM last reached this process."""
        self._pipe = pipe
        self._signals: set[StopSignal] = set()
        os.set_inheritable(pipe, False)

    def listen(self) -> None:
        # Only record SIGTERM, and do not exit. systemd and Heroku send it to every process, but the worker's parent process decides
        # when jobs must end.
        signal.signal(signal.SIGTERM, self._record_termination)
        # Restore SIGTERM in processes that a handler forks, since a `multiprocessing` pool ends its workers with that signal.
        os.register_at_fork(after_in_child=lambda: signal.signal(signal.SIGTERM, signal.SIG_DFL))
        threading.Thread(target=self._wait, name="tailcar-shutdown", daemon=True).start()

    @contextmanager
    def setting(self, stop: StopSignal) -> Iterator[None]:
        """Sets `stop` if the shutdown has begun, or begins during the block."""
        self._signals.add(stop)
        try:
            if self.has_begun:
                stop._set(is_final=False)
            yield
        finally:
            self._signals.discard(stop)

    def _wait(self) -> None:
        wait_for_input(self._pipe)
        self.has_begun = True
        for stop in self._signals.copy():
            stop._set(is_final=False)

    def _record_termination(self, *_: object) -> None:
        self.terminated_at = time.monotonic()
