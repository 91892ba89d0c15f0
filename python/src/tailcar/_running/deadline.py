"""Decides when a handler is stopped.

If Lambda ended the invocation, the whole batch would wait for its visibility timeout. So the handler is stopped a moment earlier,
and its job is released for another attempt.
"""

import signal
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from datetime import timedelta

from . import stop as _stop

# Handlers are stopped this long before the Lambda invocation ends, which leaves time to record their jobs' outcomes.
RESERVE_SECONDS = 1.0


class Stopped(KeyboardInterrupt):
    """Raised inside a handler to stop it.

    It derives from `KeyboardInterrupt` for two reasons: `except Exception` does not catch that class, and psycopg cancels its
    running statement when it sees it.
    """

    has_used_invocation = False
    """Whether the handler has kept its Lambda invocation busy until the end."""

    def __init__(self, why: str, *, is_own_fault: bool) -> None:
        super().__init__(why)
        self.is_own_fault = is_own_fault


class CutOff(Stopped):
    """Stops a handler because its invocation's time has run out."""

    has_used_invocation = True

    def __init__(self) -> None:
        super().__init__("the handler was stopped: the function's time ran out", is_own_fault=True)

    def excuse(self) -> None:
        """Lets the job keep its attempt, since it did not have the invocation to itself."""
        self.is_own_fault = False
        self.args = (f"{self}. It shared the invocation with other jobs or started late, so it will run alone next time",)


class Deadline:
    def __init__(self, seconds: float, lease_margin: float, visibility: float = 0, *, used: float = 0) -> None:
        """`seconds` are left, and `used` have passed. `visibility` is the visibility timeout of the invocation's queue, if any."""
        self._began = time.monotonic() - used
        self._ends = self._began + used + seconds
        self.length = max(used + seconds - RESERVE_SECONDS, 0.001)
        """The seconds that the handlers have in all."""
        self._lease_margin, self._visibility = lease_margin, visibility

    def elapsed(self) -> float:
        return time.monotonic() - self._began

    def remaining(self) -> float:
        """Returns the seconds until the invocation ends."""
        return max(self._ends - time.monotonic(), 0)

    def lease(self) -> timedelta:
        """Returns the lease for a new claim. It outlasts the invocation, so nobody takes over a job that is still running."""
        return timedelta(seconds=self.remaining() + self._lease_margin)

    def until_redelivery(self) -> timedelta:
        """Returns the time until SQS would deliver the batch again if the consumer crashed."""
        return timedelta(seconds=max(self._visibility - self.elapsed(), 0))

    def idle_max(self, timeout: timedelta | None) -> timedelta:
        return self.lease()

    def enforced(self, timeout: timedelta | None) -> AbstractContextManager[None]:
        seconds = self.for_handlers()
        if timeout and timeout.total_seconds() <= seconds:
            return limited_to(timeout)
        return _alarm(seconds, CutOff())

    def for_lifespan(self) -> AbstractContextManager[None]:
        """Stops the start of the pipeline's lifespan while there is still time to record why."""
        seconds = self.for_handlers() - RESERVE_SECONDS
        return _alarm(seconds, Stopped(f"it did not start within {seconds:.1f} s", is_own_fault=False))

    def for_handlers(self) -> float:
        """Returns the seconds until the handlers are stopped."""
        return self.remaining() - RESERVE_SECONDS


def limited_to(timeout: timedelta) -> AbstractContextManager[None]:
    return _alarm(timeout.total_seconds(), timed_out(timeout))


def timed_out(timeout: timedelta) -> Stopped:
    return Stopped(f"it was stopped at its type's timeout of {timeout.total_seconds():g} s", is_own_fault=True)


def interrupted() -> Stopped:
    return Stopped("it was stopped by its worker", is_own_fault=False)


def require_not_stopped(*, continues: bool) -> None:
    """Raises if the running handler was told to stop. Its work may be cut short, although it has returned.

    A handler that `continues` has said how far it got, so it may end its step early for a shutdown.
    """
    stop_signal = _stop.current()
    if stop_signal._was_told and (stop_signal._is_final or not continues):
        raise stop_signal._interruption or interrupted()


@contextmanager
def _alarm(seconds: float, error: Stopped) -> Iterator[None]:
    stop_signal = _stop.current()
    try:
        former, is_main_thread = signal.signal(signal.SIGALRM, lambda *_: stop_signal._interrupt(error)), True
    except ValueError:
        # Python delivers signals only to the main thread, so in any other thread the time limit cannot be enforced. Comparing with
        # `threading.main_thread` instead would go wrong once eventlet has patched that module.
        is_main_thread = False
    if not is_main_thread:
        yield
        return
    try:
        # Set at least a millisecond, since a value of zero would turn the timer off.
        signal.setitimer(signal.ITIMER_REAL, max(seconds, 0.001))
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, former)
