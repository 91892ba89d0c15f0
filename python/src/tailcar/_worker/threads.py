"""A process that runs several jobs without a transaction, each in a thread.

The main thread only receives the messages of the worker's parent process, and passes each to the thread that it is for. A job's
thread runs its hook and its handler, and so owns its Django connections. For an async handler it waits for the shared event loop.

A thread cannot be stopped safely. So a job is only asked to stop, and its outcome is reported once it has stopped. If it keeps
running, the parent process replaces this one.
"""

import threading
from collections.abc import Callable
from contextlib import closing, suppress
from contextvars import copy_context
from queue import Empty

from .._green import Queue
from .._running.failure import explain
from .._running.shared_loop import JobLoop, SharedLoop
from .._running.thread_clock import ThreadClock
from .attempts import Attempts, Control
from .parent import Message, Parent


def serve(message: Message | None, attempts: Attempts, parent: Parent, size: int, ready: Callable[[], Message]) -> None:
    threads: dict[int, _Thread] = {}
    with closing(SharedLoop(attempts.loop, size)) as loop:
        while message:
            if (number := message["thread"]) not in threads:
                threads[number] = _Thread(number, attempts, parent, loop, ready)
            threads[number].receive(message)
            message = parent.receive()
        # A job's outcome is sent before its hook exits, so a thread may still be reporting its job's error. If one hangs, the
        # worker's parent process kills this one.
        for thread in threads.values():
            thread.join()


class _Job(ThreadClock):
    """One attempt. The worker's parent process watches its timeout, and sends a `stop` message."""

    def __init__(self, request: Message, loop: JobLoop) -> None:
        super().__init__(loop)
        self.request = request


class _Thread:
    def __init__(self, number: int, attempts: Attempts, parent: Parent, loop: SharedLoop, ready: Callable[[], Message]) -> None:
        self._number, self._attempts, self._parent, self._loop, self._ready = number, attempts, parent, loop, ready
        self._jobs: Queue[_Job | None] = Queue()
        self._outcomes: Queue[Message | None] = Queue()
        self._current: _Job | None = None
        self._ending = threading.Event()
        # Run the thread in a copy of the current context. A new thread would start with an empty one, and its handlers would miss
        # the context variables that the service has set while it was imported.
        self._thread = threading.Thread(target=copy_context().run, args=[self._work], name=f"tailcar-{number}", daemon=True)

    def receive(self, message: Message) -> None:
        """Handles a `run`, `recorded`, `stop` or `ping` message that the worker's parent process has addressed to this thread.

        It is called in the main thread.
        """
        if "run" in message:
            self._start(_Job(message["run"], JobLoop(self._loop)))
        elif "recorded" in message:
            self._outcomes.put(message)
        elif job := self._current:
            job.loop.when_responsive(lambda: self._send({"pong": {}}))
            if "stop" in message:
                job.stop(message["stop"])

    def join(self) -> None:
        """Ends the thread after its current job, and waits for that."""
        self._ending.set()
        self._outcomes.put(None)
        self._jobs.put(None)
        if self._thread.is_alive():
            self._thread.join()

    def _start(self, job: _Job) -> None:
        try:
            if self._thread.ident is None:
                self._thread.start()
        except RuntimeError as error:
            self._send({"refused": {"error": explain(error), "is_passing": True}})
            return
        job.signal._postpone = lambda seconds: self._send({"waited": {"milliseconds": round(1000 * seconds)}})
        self._current = job
        self._jobs.put(job)

    def _work(self) -> None:
        with suppress(ConnectionError):
            while (job := self._next_job()) and self._run(job):
                self._current = None
                self._send(self._ready())

    def _next_job(self) -> _Job | None:
        with suppress(Empty):
            return self._jobs.get(timeout=self._attempts.keep_seconds)
        self._attempts.database.close_all()
        return self._jobs.get()

    def _run(self, job: _Job) -> bool:
        control = Control(
            self._send, job, job.loop, job.signal, is_solo=False, ends_within=self._ending.wait, receive=self._outcomes.get
        )
        try:
            return self._attempts.run(job.request, control)
        except BaseException as error:
            # `Attempts.run` catches the handler's errors, so this one comes from elsewhere, such as a logging filter. Report the
            # attempt as failed, or the worker's parent process would keep renewing the job's lease for ever.
            self._send({"failed": {"kind": "transient", "error": explain(error), "was_stopped": True}})
            raise

    def _send(self, message: Message, *, flush: bool = True) -> None:
        self._parent.send({"thread": self._number} | message, flush=flush)
