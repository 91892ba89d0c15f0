"""Runs several jobs of one Lambda invocation at once, each in a thread, on the same event loop as a worker with `--threads`.

A job's thread runs its hook and its handler. The main thread owns the consumer's only connection, so it claims the jobs and records
their outcomes. It also watches their time limits, but it can only ask a thread to stop. A thread that ignores that would thaw in
the next invocation, beside its own retry, so the process must then end.
"""

import ctypes
import math
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import Executor, Future, wait
from contextlib import suppress
from contextvars import copy_context
from queue import Empty

from .._green import Queue
from .._running.claim import Claim
from .._running.deadline import CutOff, Deadline
from .._running.shared_loop import JobLoop, SharedLoop
from .._running.thread_clock import ThreadClock
from .consumer import Answer, Consumer

# How often the main thread checks the time limits while it waits.
TICK_SECONDS = 0.1
# Jobs are asked to stop this long before the handlers' time is over, or a twentieth of that time if it is short.
STOP_SECONDS = 1.0
# Outcomes are recorded one by one, so this much more time is set aside for each running job.
RECORD_SECONDS = 0.03

Record = Callable[[Answer], None]


class _Job(ThreadClock):
    def __init__(self, loop: JobLoop, claim: Claim, record: Record, times_out_at: float) -> None:
        super().__init__(loop)
        self.claim, self.record, self.times_out_at = claim, record, times_out_at
        self.thread: int | None = None
        self.is_recorded = threading.Event()
        self.signal._postpone = self._postpone

    def _postpone(self, seconds: float) -> None:
        self.times_out_at += seconds


class Threads:
    """Borrows the consumer's event loop until `close`. Meanwhile the main thread must run no handler."""

    def __init__(self, consumer: Consumer, pool: Executor, size: int, deadline: Deadline) -> None:
        self._consumer, self._pool, self._size, self._deadline = consumer, pool, size, deadline
        self._loop = SharedLoop(consumer.loop, size)
        self._running: set[_Job] = set()
        self._calls: list[Future[None]] = []
        self._ended: Queue[tuple[_Job, Answer]] = Queue()

    def start(self, claim: Claim, record: Record) -> None:
        """Starts the job. The main thread later calls `record` with the job's error or output."""
        timeout = self._consumer.handler_of(claim).timeout
        times_out_at = self._deadline.elapsed() + timeout.total_seconds() if timeout else math.inf
        self._running.add(job := _Job(JobLoop(self._loop), claim, record, times_out_at))
        # A thread starts with an empty context, which lacks the variables that the service has set while it was imported.
        self._calls.append(self._pool.submit(copy_context().run, self._run, job))

    def wait_for_room(self, has_time: Callable[[], bool]) -> None:
        """Records the outcomes so far, and waits until another job may start or has no time to."""
        while not self._ended.empty() or (len(self._running) >= self._size and has_time()):
            self._tick()

    def sleep(self, seconds: float) -> None:
        """Waits, and meanwhile watches the running jobs and records their outcomes."""
        until = self._deadline.elapsed() + seconds
        while self._running and self._deadline.elapsed() < until:
            self._tick()
        time.sleep(max(until - self._deadline.elapsed(), 0))

    def close(self) -> bool:
        """Waits for the jobs while there is time, and records all outcomes. Returns whether every thread has stopped."""
        while self._running and (self._time_left() > 0 or not self._ended.empty()):
            self._tick()
        stuck = list(self._running)
        # Threads that compute would leave the main thread too little of the interpreter to record the outcomes in time. Raising an
        # exception in another thread is unsafe in general, but this process is about to end.
        for thread in filter(None, (job.thread for job in stuck)):
            ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), ctypes.py_object(CutOff))
        for job in stuck:
            job.reason = job.reason or "deadline"
            stopped = job.stopped(self._consumer.handler_of(job.claim).timeout)
            stopped.has_used_invocation = True
            self._record(job, stopped)
        # A thread is still in its hook for a moment after its job's outcome has been recorded.
        if stuck or wait(self._calls, max(self._deadline.for_handlers(), TICK_SECONDS)).not_done:
            return False
        self._loop.close()
        return not self._consumer.loop.is_lent

    def _time_left(self) -> float:
        return self._deadline.for_handlers() - min(RECORD_SECONDS * len(self._running), self._deadline.length / 4)

    def _tick(self) -> None:
        with suppress(Empty):
            self._record(*self._ended.get(timeout=TICK_SECONDS))
        is_ending = self._time_left() <= min(STOP_SECONDS, self._deadline.length / 20)
        for job in self._running:
            if not job.reason and self._deadline.elapsed() >= job.times_out_at:
                job.stop("timeout")
            elif not job.reason and is_ending:
                job.stop("deadline")

    def _record(self, job: _Job, answer: Answer) -> None:
        self._running.remove(job)
        job.record(answer)
        job.is_recorded.set()

    def _run(self, job: _Job) -> None:
        def report(answer: Answer) -> None:
            self._ended.put((job, answer))
            job.is_recorded.wait()

        job.thread = threading.get_ident()
        try:
            self._consumer.run_in_thread(job.claim, job, report)
        except BaseException as error:
            # This error comes from outside the handler, for example from a logging filter.
            if not job.is_recorded.is_set():
                report(error)


def busy_threads() -> set[threading.Thread]:
    """Returns the threads that are at work, except daemons. The idle threads of an executor wait in its function `_worker`."""
    functions = {thread: frame.f_code.co_name for thread, frame in sys._current_frames().items()}
    return {each for each in threading.enumerate() if not each.daemon and functions.get(each.ident or 0, "_worker") != "_worker"}
