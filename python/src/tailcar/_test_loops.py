"""The event loops on which the fixture `tailcar_jobs` runs async handlers and lifespans.

A client or an engine works only in the loop that first used it. So all plain tests share one loop, as all jobs of a process do, and
an async test lends its own loop to the handlers.
"""

import asyncio
from collections.abc import Awaitable, Iterator
from contextlib import contextmanager
from datetime import timedelta
from typing import Any

import pytest

from ._running.deadline import timed_out
from ._running.loop import Loop

NEEDS_ASYNC_WITH = "in an async test, run async handlers with `async with tailcar_jobs(…) as jobs:` and `await jobs.run(…)`"


class SessionLoop(Loop):
    """The loop of all plain tests."""

    def run(self, awaitable: Awaitable[object]) -> None:
        if asyncio._get_running_loop():
            pytest.fail(NEEDS_ASYNC_WITH)
        super().run(awaitable)

    def close(self) -> None:
        """Leaves the loop open for the next consumer."""

    def end_test(self) -> None:
        """Cancels the tasks that a test's handlers and lifespans have left behind, but not those of libraries."""
        self.creators.of_lifespan.clear()
        self._cancel({task for task in self._tasks() if not self.creators.outlives_jobs(task)})

    def end_session(self) -> None:
        super().close()


class BorrowedLoop(Loop):
    """The running loop of an async test, as it is used from the thread in which that test's consumer works."""

    def __init__(self) -> None:
        super().__init__()
        self._timeout: timedelta | None = None
        self._of_test = asyncio.get_running_loop()
        self.abandoned: asyncio.Future[None] = self._of_test.create_future()
        """Is done once the test no longer waits for the consumer's current call, as after a timeout of the test's own."""

    @contextmanager
    def limited_to(self, timeout: timedelta | None) -> Iterator[None]:
        """Enforces an async handler's timeout, since the signal that does so elsewhere cannot reach the consumer's thread."""
        self._timeout = timeout
        try:
            yield
        finally:
            self._timeout = None

    def run(self, awaitable: Awaitable[object]) -> None:
        if error := asyncio.run_coroutine_threadsafe(self._supervise(awaitable), self._of_test).result():
            raise error

    async def _supervise(self, awaitable: Awaitable[object]) -> BaseException | None:
        task = asyncio.create_task(_error_of(awaitable))
        seconds = self._timeout.total_seconds() if self._timeout else None
        ends: list[asyncio.Future[Any]] = [task, self.abandoned]
        await asyncio.wait(ends, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
        if not task.cancel():
            return task.result()
        await task
        # The consumer does not catch a plain `KeyboardInterrupt`, and so goes on to no further job.
        return timed_out(self._timeout) if self._timeout and not self.abandoned.done() else KeyboardInterrupt()


async def _error_of(awaitable: Awaitable[object]) -> BaseException | None:
    """Returns the exception instead of raising it, since a `SystemExit` would end the test's loop."""
    try:
        await awaitable
    except BaseException as error:
        return error
    return None
