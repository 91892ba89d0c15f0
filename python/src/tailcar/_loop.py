"""The event loop of async handlers. There is one for all jobs, since the clients that handlers share are bound to it."""

import asyncio
import select
import sys
import time
from collections.abc import Awaitable, Callable, Collection, Iterator
from concurrent.futures import Executor
from contextlib import contextmanager, suppress
from functools import cache
from typing import Any, Protocol
from weakref import WeakKeyDictionary

from ._forks import ending_forks

# A cancelled task gets this long for its `finally` blocks, and is then cancelled again.
CANCEL_SECONDS = 0.1
CANCEL_TRIES = 2
# The functions of asyncio that create a task for their caller, and do not wait for it.
SPAWNERS = ("create_task", "ensure_future", "_ensure_future")


class Awaiter(Protocol):
    """Runs an async handler for a thread, which waits for its end."""

    @property
    def caller(self) -> Executor | None:
        """Runs calls in that thread, unless the thread is busy with running the loop."""

    def run(self, awaitable: Awaitable[object]) -> None: ...


class Loop:
    """It runs in the caller's thread, and so for one job at a time."""

    caller = None

    def __init__(self, own_packages: Collection[str]) -> None:
        self._creators = Creators(own_packages)
        self._loop: asyncio.AbstractEventLoop | None = None

    def run(self, awaitable: Awaitable[object]) -> None:
        self._loop = self._loop or self._creators.new_loop()
        # A task's `sys.exit` leaves the loop without passing through the handler.
        with self.cancelling_on_failure(), ending_forks():
            self._loop.run_until_complete(awaitable)

    def run_until_readable(self, descriptor: int, seconds: float) -> bool:
        """Lets shared clients answer their servers' pings between two jobs. Returns whether input has arrived in time."""
        until = time.monotonic() + seconds
        if self._loop:
            self._loop.add_reader(descriptor, self._loop.stop)
            timer = self._loop.call_later(seconds, self._loop.stop)
            try:
                # A task that a job has left behind may call `sys.exit`, and a library may have left its own loop running.
                with suppress(SystemExit, KeyboardInterrupt, RuntimeError), ending_forks():
                    self._loop.run_forever()
            finally:
                timer.cancel()
                self._loop.remove_reader(descriptor)
        return bool(select.select([descriptor], [], [], max(until - time.monotonic(), 0))[0])

    @contextmanager
    def cancelling_on_failure(self) -> Iterator[None]:
        """Otherwise the tasks that began in the block would stand still, and go on during some later job."""
        older = self._tasks()
        try:
            yield
        except BaseException:
            for _ in range(CANCEL_TRIES):
                self._cancel({task for task in self._tasks() - older if not self._creators.serves_library(task)})
            raise

    def close(self) -> None:
        if self._loop:
            self._cancel(self._tasks())
            self._loop.close()

    def _tasks(self) -> set[asyncio.Task[Any]]:
        return asyncio.all_tasks(self._loop) if self._loop else set()

    def _cancel(self, tasks: set[asyncio.Task[Any]]) -> None:
        if self._loop and tasks:
            for task in tasks:
                task.cancel()
            ended = asyncio.gather(*tasks, return_exceptions=True)
            # A task group raises these once more, if one of its tasks has.
            with suppress(KeyboardInterrupt, SystemExit):
                self._loop.run_until_complete(asyncio.wait([ended], timeout=CANCEL_SECONDS))


class Creators:
    """Knows which package has created each task of a loop."""

    def __init__(self, own_packages: Collection[str]) -> None:
        self._own_packages = own_packages
        self._packages: WeakKeyDictionary[asyncio.Task[Any], str] = WeakKeyDictionary()

    def new_loop(self, on_task: Callable[[asyncio.Task[Any]], None] = lambda _: None) -> asyncio.AbstractEventLoop:
        """It wraps `create_task`, since a task factory could be replaced, as by Sentry's."""
        loop = asyncio.new_event_loop()
        create_task = loop.create_task

        def recording_creator(*arguments: Any, **options: Any) -> asyncio.Task[Any]:
            task, frame = create_task(*arguments, **options), sys._getframe(1)
            while frame.f_code.co_name in SPAWNERS and frame.f_back:
                frame = frame.f_back
            self._packages[task] = frame.f_globals.get("__name__", "").partition(".")[0]
            on_task(task)
            return task

        vars(loop)["create_task"] = recording_creator
        return loop

    def serves_library(self, task: asyncio.Task[Any]) -> bool:
        """A pool or a client starts its background tasks in the first job that uses it, and later jobs need them."""
        creator = self._packages.get(task, "asyncio")
        return creator not in ("asyncio", *self._own_packages) and creator in _installed_packages()


@cache
def _installed_packages() -> Collection[str]:
    # Slow to import, and seldom needed.
    from importlib.metadata import packages_distributions

    return packages_distributions()
