"""The event loop on which async handlers run, one job at a time.

All jobs use the same loop, since the clients and pools that handlers share are bound to the loop in which they were first used. The
loop therefore cannot be closed after a job has failed. Instead that job's tasks are cancelled one by one, and `TaskCreators` tells
them from the background tasks of libraries.
"""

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
    """Runs an async handler on behalf of a job's thread, and blocks that thread until the handler has ended."""

    @property
    def caller(self) -> Executor | None:
        """An executor that runs calls in the job's thread, or `None` if that thread is itself busy running the event loop."""

    def run(self, awaitable: Awaitable[object]) -> None: ...


class Loop:
    """An event loop that runs in the calling thread, and so serves one job at a time."""

    caller = None

    def __init__(self, own_packages: Collection[str]) -> None:
        self._creators = TaskCreators(own_packages)
        self._loop: asyncio.AbstractEventLoop | None = None

    def run(self, awaitable: Awaitable[object]) -> None:
        self._loop = self._loop or self._creators.new_loop()
        # If a task that the handler has started calls `sys.exit`, `SystemExit` is raised from `run_until_complete` and never passes
        # through the handler. So clean up here too: cancel the remaining tasks, and exit if this is a process that the task has
        # forked.
        with self.cancelling_on_failure(), ending_forks():
            self._loop.run_until_complete(awaitable)

    def run_until_readable(self, descriptor: int, seconds: float) -> bool:
        """Waits for up to `seconds` for input on `descriptor`, and returns whether any has arrived.

        The event loop runs meanwhile, so that shared clients can answer their servers' pings between two jobs.
        """
        until = time.monotonic() + seconds
        if self._loop:
            self._loop.add_reader(descriptor, self._loop.stop)
            timer = self._loop.call_later(seconds, self._loop.stop)
            try:
                # Ignore what earlier jobs have left behind: a task may call `sys.exit`, and a library may have left its own loop
                # running, which makes this call raise `RuntimeError`.
                with suppress(SystemExit, KeyboardInterrupt, RuntimeError), ending_forks():
                    self._loop.run_forever()
            finally:
                timer.cancel()
                self._loop.remove_reader(descriptor)
        return bool(select.select([descriptor], [], [], max(until - time.monotonic(), 0))[0])

    @contextmanager
    def cancelling_on_failure(self) -> Iterator[None]:
        """If the block raises, cancels the tasks that were started in it, except for the background tasks of libraries.

        Otherwise those tasks would stand still with the loop, and then resume during some later job.
        """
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
            # If a task in an `asyncio.TaskGroup` has raised `KeyboardInterrupt` or `SystemExit`, cancelling the group raises it
            # again. That must not interrupt the cleanup.
            with suppress(KeyboardInterrupt, SystemExit):
                self._loop.run_until_complete(asyncio.wait([ended], timeout=CANCEL_SECONDS))


class TaskCreators:
    """Knows which package has created each task of a loop."""

    def __init__(self, own_packages: Collection[str]) -> None:
        self._own_packages = own_packages
        self._packages: WeakKeyDictionary[asyncio.Task[Any], str] = WeakKeyDictionary()

    def new_loop(self, on_task: Callable[[asyncio.Task[Any]], None] = lambda _: None) -> asyncio.AbstractEventLoop:
        """Returns an event loop that records which package creates each task, and passes the task to `on_task`.

        It wraps `create_task` instead of setting a task factory, because a library such as Sentry may replace the factory.
        """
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
        """Whether an installed library, and not a handler's own package, has created `task`.

        A pool or a client starts its background tasks in the first job that uses it. Later jobs need them, so they must not be
        cancelled.
        """
        creator = self._packages.get(task, "asyncio")
        return creator not in ("asyncio", *self._own_packages) and creator in _installed_packages()


@cache
def _installed_packages() -> Collection[str]:
    # This is imported here because it is slow to import and seldom needed.
    from importlib.metadata import packages_distributions

    return packages_distributions()
