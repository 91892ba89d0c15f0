"""The pytest fixture `tailcar_jobs`, which runs handlers through the real consumer on a test database.

def test_credit_is_given_once(tailcar_jobs, database_url):
    jobs = tailcar_jobs(pipeline, database_url)
    assert jobs.crash_and_retry(credit, Credit(cents=500)).state == "succeeded"
"""

import asyncio
import atexit
import json
import subprocess
import uuid
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, nullcontext
from contextvars import copy_context
from datetime import datetime, timezone
from functools import cache, partial
from typing import Any, Protocol, TypeVar

import pytest
from typing_extensions import Unpack

from . import _kit
from ._command import HAS_PROTOCOL, find_command
from ._connections.driver import Psycopg
from ._connections.login import of_url
from ._consumer.consumer import Consumer
from ._enqueuing.call import Call
from ._enqueuing.job_type import JobType
from ._enqueuing.request import JobRequest, enqueuing
from ._enqueuing.signal import Signal, Signalling, sending
from ._errors import Error, explaining_errors
from ._kit import DECLARE, END_LEASE, PUBLISHED, Crash, Delivered, Kit, Options, Outcome, PublishedEvent, request
from ._pipeline import Pipeline
from ._received import ReceivedMessage
from ._runner import Clock
from ._running.claim import Claim
from ._running.deadline import Deadline
from ._running.handler import Handler
from ._running.lifespan import LifespanFailed
from ._running.loop import Awaiter, Loop
from ._test_loops import BorrowedLoop, SessionLoop

__all__ = ["AsyncJobs", "Jobs", "JobsFactory", "Outcome", "PublishedEvent", "install"]

P = TypeVar("P")
T = TypeVar("T")

# A handler has as much time in a test as a consumer has by default in a deployed stack.
TIMEOUT_SECONDS = 45
IS_IN_PRODUCTION = "select exists (select from tailcar_outbox.tailcar_runner where not is_local)"
CLEAR = "".join(f"delete from tailcar_outbox.{name};" for name in ("job", "integration_event", "lane", "tailcar_stored_schedule"))


class Jobs:
    """Runs a pipeline's jobs in a test. Failure jobs, undo jobs and those that a handler enqueues wait for `run_queued`.

    The pipeline's lifespan lasts from the first job to the end of the test. In an async test, enter this object with `async with`.
    """

    def __init__(self, pipeline: Pipeline[Any], parameters: Mapping[str, str], *, _loop: Loop | None = None) -> None:
        self._pipeline, self._parameters = pipeline, parameters
        self._consumer = _CrashingConsumer(pipeline, lambda: parameters, loop=_loop)

    async def __aenter__(self) -> "AsyncJobs":
        self._async = AsyncJobs()
        await self._async._open(self._pipeline, self._parameters)
        return self._async

    async def __aexit__(self, *_: object) -> None:
        await self._async._close()

    def run(self, job_type: JobType[P, Any, Any], payload: P, **options: Unpack[Options]) -> Outcome:
        """Enqueues a job, and runs it until it ends, sleeps or waits: first its parts, and then each of its steps.

        The options are `key`, `group`, `parts` and `dead_parts`, as in `JobType.enqueue`, and a periodic job's `tick`.
        """
        return self._kit(self._deliver).run(self._enqueue(request(job_type, payload, options)))

    def deliver_twice(self, job_type: JobType[P, Any, Any], payload: P, **options: Unpack[Options]) -> Outcome:
        """Like `run`, but delivers each message twice, as SQS may."""
        return self._kit(self._deliver_twice).run(self._enqueue(request(job_type, payload, options)))

    def crash_and_retry(self, job_type: JobType[P, Any, Any], payload: P, **options: Unpack[Options]) -> Outcome:
        """Like `run`, but crashes just before each commit, and delivers the message again. So each step and part runs twice."""
        return self._kit(self._crash_and_retry).run(self._enqueue(request(job_type, payload, options)))

    def receive(
        self,
        queue: str,
        body: str,
        *,
        attributes: Mapping[str, str] | None = None,
        id: str | None = None,
        group: str | None = None,
        topic: str | None = None,
        subject: str | None = None,
        sent_at: datetime | None = None,
    ) -> Outcome:
        """Makes a job of a message from a queue that the pipeline receives, and delivers it.

        `body` is what the handler gets, so leave out the envelope of SNS. The attribute `tailcar_event_id`, or else `id`,
        identifies the message, and a repeat makes no second job. `sent_at` is the present time unless you give it.
        """
        names = {each["queue"]: each["job_type"] for each in self._pipeline._subscriptions}
        if names.get(queue) not in self._pipeline._handlers:
            raise Error(f"the pipeline does not receive from {queue!r}, or has no handler for it")
        job_type = self._pipeline._handlers[names[queue]].job_type
        attributes = dict(attributes or {})
        id = attributes.get("tailcar_event_id") or id or str(uuid.uuid4())
        message = ReceivedMessage(body, attributes, id, topic, subject, sent_at or datetime.now(timezone.utc))
        job = job_type.job(message, key=f"{queue}:{message.id}", group=group, ignore_conflict=True)
        return self._kit(self._deliver).run(self._enqueue(job))

    def published(self, queue: str) -> list[PublishedEvent]:
        """Returns the committed integration events for `queue`, oldest first."""
        [events] = self._consumer.database.call(PUBLISHED, [queue], patience=0)
        return [PublishedEvent(*fields) for fields in json.loads(events)]

    def fire_schedule(self, job_type: JobType[Any, Any, Any], key: str) -> datetime:
        """Enqueues the job of a stored schedule's next tick for `run_queued`, and returns that tick. Each call takes the next."""
        return _kit.fire(partial(self._consumer.database.call, patience=0), job_type, key)

    def signal(self, job_id: str, signal: Signal[T], value: T) -> Signalling:
        """Sends a signal to the job with the `id` of an outcome. `run_queued` then goes on if the job was waiting for it."""
        return self._call(sending({"id": _kit.require_id(job_id)}, signal, value))

    def time_out(self, job_id: str) -> None:
        """Lets the job's sleep or wait run out, so that `run_queued` goes on without the signal."""
        _kit.time_out(partial(self._consumer.database.call, patience=0), job_id)

    def run_queued(self, *, steps: int | None = None, crashes: bool = False) -> list[Outcome]:
        """Runs each job that is due and has not failed, oldest first, and then the jobs that those enqueue or release.

        A job runs until it ends, sleeps or waits, or for at most `steps` steps. With `crashes`, each step crashes once, as in
        `crash_and_retry`. Limits are ignored.
        """
        return self._kit(self._crash_and_retry if crashes else self._deliver).run_queued(steps=steps)

    def run_retries(self) -> list[Outcome]:
        """Like `run_queued`, but first runs each job that waits for a retry or has snoozed, however long it has to wait."""
        return self._kit(self._deliver).run_retries()

    def redrive(self, job_type: JobType[Any, Any, Any] | None = None) -> list[Outcome]:
        """Like `run_queued`, but first redrives the dead jobs, or those of one type.

        A released parent's parts stay dead, and so does a job whose undo job has started.
        """
        return self._kit(self._deliver).redrive(job_type.name if job_type else None)

    def clear(self) -> None:
        """Deletes all jobs, events, schedules and pauses. A tool that empties your own tables does not touch the outbox's."""
        self._consumer.database.connection().execute(CLEAR)

    def _kit(self, deliver: Callable[[str, str, str], Delivered]) -> Kit:
        return Kit(self._pipeline, partial(self._consumer.database.call, patience=0), deliver)

    def _enqueue(self, job: JobRequest) -> str:
        for each in job._with_parts():
            if each._job_type not in self._pipeline._handlers:
                raise Error(f"the pipeline has no handler for {each._job_type} jobs")
        return self._call(enqueuing([job]))[0].id

    def _call(self, call: Call[T]) -> T:
        with explaining_errors(has_parts=call.has_parts):
            return call.read(self._consumer.database.connection().execute(call.in_percent_style(), call.parameters))

    def _deliver(self, _: str, destination: str, message: str) -> Delivered:
        self._enter_lifespan()
        if self._pipeline._failure_jobs:
            self._consumer.database.call(DECLARE, [_kit.declarations(self._pipeline)], patience=0)
        delivered = self._consumer.deliver(destination, message, Deadline(TIMEOUT_SECONDS, 0))
        if isinstance(delivered.error, pytest.fail.Exception | pytest.skip.Exception):
            raise delivered.error
        return Delivered(delivered.error, delivered.end == "continued")

    def _deliver_twice(self, job_id: str, destination: str, message: str) -> Delivered:
        first = self._deliver(job_id, destination, message)
        # After a step, the repeated message is as good as the new one, and starts the next step.
        second = self._deliver(job_id, destination, message)
        return second if first.has_continued else first

    def _crash_and_retry(self, job_id: str, destination: str, message: str) -> Delivered:
        self._consumer.crashes = True
        try:
            return self._deliver(job_id, destination, message)
        except Crash:
            # Close the connection as a real crash would, so that temporary tables, locks and settings do not reach the retry.
            self._consumer.database.close()
        finally:
            self._consumer.crashes = False
        self._consumer.database.call(END_LEASE, [job_id], patience=0)
        return self._deliver(job_id, destination, message)

    def _enter_lifespan(self) -> None:
        try:
            self._consumer.enter_lifespan(Deadline(TIMEOUT_SECONDS, 0))
        except LifespanFailed as failed:
            error = failed.__cause__ or failed
            raise error from error.__cause__

    def _close(self) -> None:
        self._consumer.close()


class AsyncJobs:
    """What `async with tailcar_jobs(…)` gives an async test. It has the methods of `Jobs`, to be awaited.

    Async handlers run on the test's own event loop, and so can use its engines and clients. The lifespan lasts for the block.
    """

    def __init__(self) -> None:
        # The consumer blocks, so it works in a thread. It is always the same one, since Django's connections belong to a thread.
        self._thread = ThreadPoolExecutor(1, "tailcar-test")
        self._loop = BorrowedLoop()

    async def run(self, job_type: JobType[P, Any, Any], payload: P, **options: Unpack[Options]) -> Outcome:
        return await self._call(lambda: self._jobs.run(job_type, payload, **options))

    async def deliver_twice(self, job_type: JobType[P, Any, Any], payload: P, **options: Unpack[Options]) -> Outcome:
        return await self._call(lambda: self._jobs.deliver_twice(job_type, payload, **options))

    async def crash_and_retry(self, job_type: JobType[P, Any, Any], payload: P, **options: Unpack[Options]) -> Outcome:
        return await self._call(lambda: self._jobs.crash_and_retry(job_type, payload, **options))

    async def receive(
        self,
        queue: str,
        body: str,
        *,
        attributes: Mapping[str, str] | None = None,
        id: str | None = None,
        group: str | None = None,
        topic: str | None = None,
        subject: str | None = None,
        sent_at: datetime | None = None,
    ) -> Outcome:
        return await self._call(
            lambda: self._jobs.receive(
                queue, body, attributes=attributes, id=id, group=group, topic=topic, subject=subject, sent_at=sent_at
            )
        )

    async def published(self, queue: str) -> list[PublishedEvent]:
        return await self._call(lambda: self._jobs.published(queue))

    async def fire_schedule(self, job_type: JobType[Any, Any, Any], key: str) -> datetime:
        return await self._call(lambda: self._jobs.fire_schedule(job_type, key))

    async def signal(self, job_id: str, signal: Signal[T], value: T) -> Signalling:
        return await self._call(lambda: self._jobs.signal(job_id, signal, value))

    async def time_out(self, job_id: str) -> None:
        await self._call(lambda: self._jobs.time_out(job_id))

    async def run_queued(self, *, steps: int | None = None, crashes: bool = False) -> list[Outcome]:
        return await self._call(lambda: self._jobs.run_queued(steps=steps, crashes=crashes))

    async def run_retries(self) -> list[Outcome]:
        return await self._call(self._jobs.run_retries)

    async def redrive(self, job_type: JobType[Any, Any, Any] | None = None) -> list[Outcome]:
        return await self._call(lambda: self._jobs.redrive(job_type))

    async def clear(self) -> None:
        await self._call(self._jobs.clear)

    async def _open(self, pipeline: Pipeline[Any], parameters: Mapping[str, str]) -> None:
        self._jobs = await self._call(lambda: Jobs(pipeline, parameters, _loop=self._loop))
        try:
            await self._call(self._jobs._enter_lifespan)
        except BaseException:
            await self._close()
            raise

    async def _close(self) -> None:
        try:
            await self._call(self._jobs._close)
        finally:
            await self._call(self._jobs._consumer.database.close_all)
            self._thread.shutdown()

    async def _call(self, function: Callable[[], T]) -> T:
        abandoned = asyncio.get_running_loop().create_future()

        def call() -> T:
            self._loop.abandoned = abandoned
            return function()

        try:
            return await asyncio.wrap_future(self._thread.submit(copy_context().run, call))
        finally:
            # If the test was cancelled, a handler or a lifespan that hangs would keep the thread, and `_close` would never run.
            abandoned.cancel()


class JobsFactory(Protocol):
    """The type of the fixture `tailcar_jobs`, for annotating a test's parameter."""

    def __call__(self, pipeline: Pipeline[Any], database_url: str | None = None) -> Jobs: ...


@cache
def _session_loop() -> SessionLoop:
    atexit.register((loop := SessionLoop()).end_session)
    return loop


@pytest.fixture
def tailcar_jobs() -> Iterator[JobsFactory]:
    """Makes `Jobs` for a pipeline on a database, and installs the outbox there if it is missing.

    A Django pipeline needs no URL: it uses Django's test database, in a test with `django_db(transaction=True)`.
    """
    with ExitStack() as cleanup:
        cleanup.callback(_session_loop().end_test)

        def make(pipeline: Pipeline[Any], database_url: str | None = None) -> Jobs:
            install(pipeline, database_url)
            # Without a URL, pass no connection parameters. The Django driver would write them into `DATABASES`, and Django's test
            # runner needs to find those settings unchanged.
            jobs = Jobs(pipeline, of_url(database_url) if database_url else {}, _loop=_session_loop())
            cleanup.callback(jobs._close)
            return jobs

        yield make


def install(pipeline: Pipeline[Any], database_url: str | None = None) -> None:
    """Installs the outbox in a test database that lacks it, for tests that only enqueue. The arguments are the fixture's."""
    parameters = of_url(database_url) if database_url else pipeline._driver._test_parameters()
    with closing(Psycopg()._connect(parameters)) as connection:
        if not connection.execute(HAS_PROTOCOL)[0]:
            command = find_command()
            if command is None:
                raise Error("the test database has no outbox: install tailcar-cli, or migrate it first")
            connection.execute(subprocess.check_output([command, "migrate", "--print"], text=True))
        if connection.execute(IS_IN_PRODUCTION)[0]:
            raise Error("this outbox belongs to a deployed stack or to workers: use a separate database for tests")


class _CrashingConsumer(Consumer):
    crashes = False
    _in_test = True

    def _run(self, handler: Handler, claim: Claim, clock: Clock, loop: Awaiter) -> None:
        with loop.limited_to(handler.timeout) if isinstance(loop, BorrowedLoop) else nullcontext():
            super()._run(handler, claim, clock, loop)

    def _before_completion(self) -> None:
        if self.crashes:
            raise Crash
