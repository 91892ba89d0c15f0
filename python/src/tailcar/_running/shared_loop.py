"""The event loop of a process that runs several jobs in threads.

All async handlers of the process use this one loop, since a client or pool that they share works only in the loop that first used
it.

The loop has a thread of its own. A job's thread hands its handler over through a `JobLoop`, and waits until the handler has ended.
Meanwhile the job's thread serves as an executor, in which Django's async ORM runs the job's queries.
"""

import asyncio
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Executor, Future, ThreadPoolExecutor, wait
from contextlib import suppress
from contextvars import ContextVar
from typing import Any, TypeVar
from weakref import WeakSet

from .._green import Queue
from .forks import ending_forks
from .loop import CANCEL_SECONDS, CANCEL_TRIES, Loop, cancel_all
from .stop import StopSignal

T = TypeVar("T")

# The loop's default executor has a thread for each job, plus this many, which is the most that asyncio's own would have.
SPARE_THREADS = 32
# A loop that has not stopped after this long counts as blocked.
CLOSE_SECONDS = 0.5

# New tasks inherit this variable, so it tells which job has started a task.
_owner: ContextVar["JobLoop | None"] = ContextVar("tailcar_owner", default=None)


class SharedLoop:
    def __init__(self, lender: Loop, jobs: int) -> None:
        """Borrows the event loop of `lender` until `close`. Meanwhile `lender` must not run any handler."""
        self.creators = lender.creators
        self.late_calls = ThreadPoolExecutor(1, "tailcar-late")
        """Runs the `sync_to_async` calls of asyncio tasks that have outlived their job.

        Such calls usually run in the job's own thread, but that may be running another job by then.
        """
        self._lender, self._jobs = lender, jobs
        self._starting = threading.Lock()
        self._thread: threading.Thread | None = None
        self._is_closed = False
        lender.is_lent, self.creators.on_task = True, _record_owner
        if lender.exists():
            # The lifespan's tasks have to run even if no handler is async.
            self.get()

    def get(self) -> asyncio.AbstractEventLoop:
        with self._starting:
            loop = self._lender.get()
            if self._thread is None:
                loop.set_default_executor(_DefaultExecutor(self._jobs + SPARE_THREADS, "asyncio"))
                thread = threading.Thread(target=self._run_until_closed, args=[loop], name="tailcar-loop", daemon=True)
                thread.start()
                self._thread = thread
            return loop

    def close(self) -> None:
        """Gives the loop back, with its tasks. If a task blocks the loop, it stays lent, and the process should end."""
        if self._thread:
            self.get().call_soon_threadsafe(self._stop)
            self._thread.join(CLOSE_SECONDS)
        self._lender.is_lent = self._thread is not None and self._thread.is_alive()

    def _stop(self) -> None:
        self._is_closed = True
        self.get().stop()

    def _run_until_closed(self, loop: asyncio.AbstractEventLoop) -> None:
        while not self._is_closed:
            # Restart the loop whenever a task calls `sys.exit` or a handler stops it, since the other jobs still need it.
            with suppress(SystemExit, KeyboardInterrupt), ending_forks():
                loop.run_forever()


class JobLoop(Executor):
    """Runs one attempt's async handler on the shared loop, and keeps track of its tasks so that they can be cancelled."""

    def __init__(self, shared: SharedLoop) -> None:
        self.tasks: WeakSet[asyncio.Task[Any]] = WeakSet()
        self.threaded_calls: set[Future[Any]] = set()
        """The calls that this job's tasks are running in the loop's default executor, as with `asyncio.to_thread`."""
        self._shared = shared
        self._calls: Queue[Callable[[], None] | None] = Queue()
        self._handler: asyncio.Future[object] | None = None
        self._is_running = self._is_cancelled = False

    @property
    def caller(self) -> Executor:
        return self

    def run(self, awaitable: Awaitable[object]) -> None:
        loop = self._shared.get()
        self._is_running = True
        supervised = asyncio.run_coroutine_threadsafe(self._supervise(awaitable), loop)
        supervised.add_done_callback(self._end)
        while call := self._calls.get():
            call()
        if self._is_cancelled:
            # Cancelling a task does not stop the thread that it was waiting for, so wait for those threads before the job counts as
            # ended.
            wait(self.threaded_calls.copy())
        supervised.result().result()

    def submit(self, function: Callable[..., T], /, *arguments: Any, **options: Any) -> Future[T]:
        if not self._is_running:
            return self._shared.late_calls.submit(function, *arguments, **options)
        future: Future[T] = Future()

        def call() -> None:
            if future.set_running_or_notify_cancel():
                try:
                    with ending_forks():
                        future.set_result(function(*arguments, **options))
                except BaseException as error:
                    future.set_exception(error)

        self._calls.put(call)
        return future

    def cancel(self, stop: StopSignal) -> None:
        """Cancels the handler's task. Any thread may call this, even before the handler has begun."""

        def cancel() -> None:
            if self._handler and self._handler.cancel():
                stop._was_told = True

        self._is_cancelled = True
        if self._is_running:
            self._shared.get().call_soon_threadsafe(cancel)

    def when_responsive(self, callback: Callable[[], object]) -> None:
        """Calls `callback` from the event loop if the job's handler is running there, so that a blocked loop never calls it.

        The worker uses this to answer health checks. If the handler is not running in the loop, `callback` is called at once.
        """
        if self._is_running:
            self._shared.get().call_soon_threadsafe(callback)
        else:
            callback()

    async def _supervise(self, awaitable: Awaitable[object]) -> asyncio.Future[object]:
        """Runs the handler as a task, and returns that task once it has ended and run its `finally` blocks."""
        _owner.set(self)
        handler = self._handler = asyncio.ensure_future(awaitable)
        try:
            if self._is_cancelled:
                handler.cancel()
            await asyncio.wait([handler])
        finally:
            # Drop the reference to the task, or it would leak. asgiref keeps this executor alive for as long as the task's context
            # exists, and the executor would in turn keep the task and its context alive.
            self._handler = None
        if handler.cancelled() or handler.exception():
            for _ in range(CANCEL_TRIES):
                if left := {task for task in self.tasks if not task.done() and not self._shared.creators.outlives_jobs(task)}:
                    await asyncio.wait([cancel_all(left)], timeout=CANCEL_SECONDS)
        return handler

    def _end(self, _: object) -> None:
        self._is_running = False
        self._calls.put(None)


class _DefaultExecutor(ThreadPoolExecutor):
    def submit(self, function: Callable[..., T], /, *arguments: Any, **options: Any) -> Future[T]:
        future = super().submit(function, *arguments, **options)
        if owner := _owner.get():
            owner.threaded_calls.add(future)
            future.add_done_callback(owner.threaded_calls.discard)
        return future


def _record_owner(task: asyncio.Task[Any]) -> None:
    if owner := _owner.get():
        owner.tasks.add(task)
