"""Asks a job that runs in a thread to stop. A worker and Lambda's consumer both use it."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta

from .._errors import Busy, GroupBusy, Later, Permanent, Retry, causes
from .deadline import CutOff, Stopped, interrupted, timed_out
from .shared_loop import JobLoop
from .stop import StopSignal


class ThreadClock:
    """One attempt's time limit, shared between the thread that runs it and the main thread. It has no timer of its own."""

    def __init__(self, loop: JobLoop) -> None:
        self.loop, self.signal = loop, StopSignal()
        self.reason: str | None = None

    def stop(self, reason: str) -> None:
        """`reason` is `timeout` for that of the job's type, `deadline` for the end of an invocation, or a worker's own word."""
        self.reason = reason
        self.signal._set()
        self.loop.cancel(self.signal)

    def idle_max(self, timeout: timedelta | None) -> timedelta:
        """A job in a thread has no transaction, so nothing limits how long it may be idle."""
        return timedelta.max

    @contextmanager
    def enforced(self, timeout: timedelta | None) -> Iterator[None]:
        if self.reason:
            raise self.stopped(timeout)
        try:
            yield
        except (Exception, asyncio.CancelledError, Stopped) as error:
            # Even after a request to stop, an exception that says what should become of the job, such as `Permanent`, is respected.
            if not self.reason or any(isinstance(each, Permanent | Retry | Later | Busy | GroupBusy) for each in causes(error)):
                raise
            raise self.stopped(timeout) from error

    def stopped(self, timeout: timedelta | None) -> Stopped:
        if timeout and self.reason == "timeout":
            return timed_out(timeout)
        return CutOff() if self.reason == "deadline" else interrupted()
