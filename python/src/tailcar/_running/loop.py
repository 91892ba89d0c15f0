"""The event loop on which async handlers run, one job at a time.

All jobs use the same loop, since the clients and pools that handlers share are bound to the loop in which they were first used. The
loop therefore cannot be closed after a job has failed. Instead that job's tasks are cancelled one by one, and `TaskCreators` tells
them from the background tasks of libraries and of the pipeline's lifespan.

While jobs run side by side, `shared_loop` borrows this loop, and runs it in a thread.
"""

import asyncio
import os
import select
import sys
import time
from collections.abc import Awaitable, Callable, Collection, Iterator
from concurrent.futures import Executor
from contextlib import AbstractContextManager, contextmanager, suppress
from contextvars import ContextVar
from functools import cache
from typing import Any, Protocol
from weakref import WeakKeyDictionary, WeakSet

from .._context import set_to
from .forks import ending_forks

# A stopped handler gets this long for its `finally` blocks. A worker kills its process after three seconds.
CLEANUP_SECONDS = 2.0
# Any other cancelled task gets this long for its `finally` blocks, and is then cancelled again.
CANCEL_SECONDS = 0.1
CANCEL_TRIES = 2
# The functions of asyncio that create a task for their caller, and do not wait for it.
SPAWNERS = ("create_task", "ensure_future", "_ensure_future")

_outlives_jobs = ContextVar("tailcar_outlives_jobs", default=False)


def outliving_jobs() -> AbstractContextManager[None]:
    """Keeps a job's failure from cancelling the tasks that are started in the block, and those that they start in turn."""
    return set_to(_outlives_jobs, True)


class Awaiter(Protocol):
    """Runs an async handler on behalf of a job's thread, and blocks that thread until the handler has ended."""

    @property
    def caller(self) -> Executor | None:
        """An executor that runs calls in the job's thread, or `None` if that thread is itself busy running the event loop."""

    def run(self, awaitable: Awaitable[object]) -> None: ...


class Loop:
    """An event loop that runs in the calling thread, and so serves one job at a time."""

    caller = None

    def __init__(self) -> None:
        self.creators = TaskCreators()
        self.time_left: Callable[[], float] = lambda: CLEANUP_SECONDS
        """Returns how many seconds the host can spare for a stopped handler's cleanup."""
        self.is_lent = False
        """Whether another thread runs the loop. This object then leaves the loop's tasks alone."""
        self._loop: asyncio.AbstractEventLoop | None = None

    def exists(self) -> bool:
        return self._loop is not None

    def get(self) -> asyncio.AbstractEventLoop:
        self._loop = self._loop or self.creators.new_loop()
        return self._loop

    def run(self, awaitable: Awaitable[object]) -> None:
        loop = self.get()
        # If a task that the handler has started calls `sys.exit`, `SystemExit` is raised from `run_until_complete` and never passes
        # through the handler. So clean up here too: cancel the remaining tasks, and exit if this is a process that the task has
        # forked.
        with self.cancelling_on_failure():
            task = asyncio.ensure_future(awaitable, loop=loop)
            try:
                with ending_forks():
                    loop.run_until_complete(task)
            finally:
                if not task.done():
                    self._cancel({task}, min(max(self.time_left(), CANCEL_SECONDS), CLEANUP_SECONDS))

    def run_until_readable(self, descriptor: int, seconds: float) -> bool:
        """Waits for up to `seconds` for input on `descriptor`, and returns whether any has arrived.

        The event loop runs meanwhile, so that shared clients can answer their servers' pings between two jobs.
        """
        until = time.monotonic() + seconds
        if self._loop:
            # Stop only once. uvloop queues each request, so a second one would stop the next job's handler.
            stop = cache(self._loop.stop)
            self._loop.add_reader(descriptor, stop)
            timer = self._loop.call_later(seconds, stop)
            try:
                # Ignore what earlier jobs have left behind: a task may call `sys.exit`, and a library may have left its own loop
                # running, which makes this call raise `RuntimeError`.
                with suppress(SystemExit, KeyboardInterrupt, RuntimeError), ending_forks():
                    self._loop.run_forever()
            finally:
                timer.cancel()
                self._loop.remove_reader(descriptor)
                # uvloop leaves a descriptor non-blocking, and the caller's next read would then fail instead of waiting.
                os.set_blocking(descriptor, True)
        return bool(select.select([descriptor], [], [], max(until - time.monotonic(), 0))[0])

    @contextmanager
    def cancelling_on_failure(self) -> Iterator[None]:
        """If the block raises, cancels the tasks that were started in it, except for those that later jobs need.

        Otherwise those tasks would stand still with the loop, and then resume during some later job.
        """
        older = self._tasks()
        try:
            yield
        except BaseException:
            for _ in range(CANCEL_TRIES):
                self._cancel({task for task in self._tasks() - older if not self.creators.outlives_jobs(task)})
            raise

    def close(self) -> None:
        if self._loop and not self.is_lent:
            self._cancel(self._tasks())
            self._loop.close()

    def _tasks(self) -> set[asyncio.Task[Any]]:
        return asyncio.all_tasks(self._loop) if self._loop and not self.is_lent else set()

    def _cancel(self, tasks: Collection[asyncio.Future[Any]], seconds: float = CANCEL_SECONDS) -> None:
        if self._loop and tasks:
            ended = cancel_all(tasks)
            # If a task in an `asyncio.TaskGroup` has raised `KeyboardInterrupt` or `SystemExit`, cancelling the group raises it
            # again. That must not interrupt the cleanup.
            with suppress(KeyboardInterrupt, SystemExit):
                self._loop.run_until_complete(asyncio.wait([ended], timeout=seconds))


def cancel_all(tasks: Collection[asyncio.Future[Any]]) -> asyncio.Future[Any]:
    """Returns a future that is done once all of the tasks have ended."""
    for task in tasks:
        task.cancel()
    return asyncio.gather(*tasks, return_exceptions=True)


class TaskCreators:
    """Knows which package has created each task of a loop."""

    def __init__(self) -> None:
        self.own_packages = {"asyncio", "tailcar"}
        """The packages whose tasks belong to the running job: those of the handlers, and those that start tasks for them."""
        self.on_task: Callable[[asyncio.Task[Any]], None] = lambda _: None
        self.of_lifespan: WeakSet[asyncio.Task[Any]] = WeakSet()
        self._packages: WeakKeyDictionary[asyncio.Task[Any], str] = WeakKeyDictionary()

    def new_loop(self) -> asyncio.AbstractEventLoop:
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
            if _outlives_jobs.get():
                self.of_lifespan.add(task)
            self.on_task(task)
            return task

        vars(loop)["create_task"] = recording_creator
        return loop

    def outlives_jobs(self, task: asyncio.Task[Any]) -> bool:
        """Whether the pipeline's lifespan or an installed library, and not a handler's own package, has created `task`.

        A pool or a client starts its background tasks in the first job that uses it. Later jobs need them, so they must not be
        cancelled.
        """
        creator = self._packages.get(task, "asyncio")
        return task in self.of_lifespan or (creator not in self.own_packages and creator in _installed_packages())


@cache
def _installed_packages() -> Collection[str]:
    # This is imported here because it is slow to import and seldom needed.
    from importlib.metadata import packages_distributions

    return packages_distributions()
