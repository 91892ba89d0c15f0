"""Lists and runs jobs inside Django's `TestCase`, whose transaction never commits. This module does not need pytest.

`queued` and `run_queued` see only the jobs of that transaction, and so none that another test has left behind.
"""

import inspect
import json
from asyncio import CancelledError
from collections.abc import Awaitable, Callable, Iterator
from contextlib import AbstractAsyncContextManager, ExitStack, contextmanager, nullcontext
from datetime import datetime, timedelta
from functools import partial
from typing import TYPE_CHECKING, Any
from unittest.mock import patch

from asgiref.sync import async_to_sync, sync_to_async
from django.db import DEFAULT_DB_ALIAS, DatabaseError, connections, transaction

from .._consumer.consumer import FAIL, FINISH_ALONE
from .._django.project import pipeline_of_tasks
from .._django.strays import identity_of
from .._django.tenant import restoring_tenant
from .._enqueuing.job_type import JobType
from .._errors import Error
from .._handler import Handler, Job
from .._log import about
from .._outcome import DECLARE, MESSAGE, PUBLISHED, STATE, UNPARK, Outcome, PublishedEvent, declarations, fire
from .._pipeline import Pipeline
from .._running import attempt as _attempt
from .._running import strays as _strays
from .._running.claim import CLAIM, Claim
from .._running.failure import Failure
from .._running.hook import AttemptResult, around
from .._running.lifespan import new_context
from .._running.stop import StopSignal, signalled_by
from . import Django

if TYPE_CHECKING:
    from .._django.framework import Task

__all__ = ["fire_schedule", "published", "queued", "run_queued"]

# Selects the pending jobs that this test has enqueued. `now()` is the time at which the test's transaction began.
NEW = """from tailcar_outbox.outbox join tailcar_outbox.job using (job_id, job_type, destination)
        where status = 'PENDING' and job.created_at >= now()"""
LIST = f"""select job_id, payload::text, job_key, max_attempts, enqueued_at, group_name, job_type, job.trace_header
           {NEW} order by sequence"""
NEXT = f"""select job_id, job_type, destination, {MESSAGE}
           {NEW} and next_attempt_at <= clock_timestamp() and job_id <> all(%s::text[])
           order by sequence limit 1"""
LEASE = timedelta(hours=1)


def queued(using: str = DEFAULT_DB_ALIAS) -> list[Job[dict[str, Any]]]:
    """Returns the jobs that have not run yet, including scheduled ones, oldest first. Their payloads are plain JSON."""
    return [
        Job(job_id, json.loads(payload), key, 1, max_attempts, 0, due, group, None, job_type, trace)
        for job_id, payload, key, max_attempts, due, group, job_type, trace in _rows(using, LIST)
    ]


def published(queue: str, using: str = DEFAULT_DB_ALIAS) -> list[PublishedEvent]:
    """Returns the integration events that this test has published for `queue`, oldest first."""
    [(events,)] = _rows(using, f"{PUBLISHED} and created_at >= now()", queue)
    return [PublishedEvent(*fields) for fields in json.loads(events)]


def fire_schedule(scheduled: "Task[..., Any] | JobType[Any]", key: str, using: str = DEFAULT_DB_ALIAS) -> datetime:
    """Enqueues the job of the next tick of a task's or job type's stored schedule, and returns that tick.

    The job is due at once, for `run_queued`. Each call takes the next tick.
    """
    if not isinstance(scheduled, JobType):
        from .tasks import _scheduled

        scheduled, database = _scheduled(scheduled)
        using = database.alias
    return fire(lambda sql, parameters: next(iter(_rows(using, sql, *parameters)), ()), scheduled, key)


def run_queued(pipeline: Pipeline[Any] | None = None) -> list[Outcome]:
    """Makes one attempt at each job that is due, including jobs that are enqueued meanwhile by handlers or by `on_failure`.

    Limits and timeouts are ignored. The pipeline's lifespan lasts for the call.

    Without `pipeline` it runs the service's tasks, as `manage.py tailcar worker` does.
    """
    pipeline = pipeline or pipeline_of_tasks()
    if not isinstance(pipeline._driver, Django):
        raise TypeError("only a Pipeline(Django()) can run in a test's transaction")
    run = partial(_run_due, pipeline, pipeline._driver._using)
    if pipeline._lifespan is None:
        return run()
    if isinstance(lifespan := pipeline._lifespan(), AbstractAsyncContextManager):
        return async_to_sync(_within)(lifespan, run)
    with lifespan:
        return run()


async def _within(lifespan: AbstractAsyncContextManager[object], run: Callable[[], list[Outcome]]) -> list[Outcome]:
    # asgiref runs `run` in the test's thread, and the async handlers that it calls on this event loop.
    async with lifespan:
        return await sync_to_async(run)()


def _run_due(pipeline: Pipeline[Any], using: str) -> list[Outcome]:
    if pipeline._failure_jobs:
        _rows(using, DECLARE, declarations(pipeline))
    outcomes: dict[str, Outcome] = {}
    while found := _rows(using, NEXT, list(outcomes)):
        [(job_id, job_type, destination, message)] = found
        if job_type not in pipeline._handlers:
            raise Error(f"the pipeline has no handler for {job_type} jobs")
        _rows(using, UNPARK, job_id)
        claim = Claim.of(_rows(using, CLAIM, destination, message, LEASE, None)[0])
        error = new_context({}).run(_run, pipeline, claim, using) if claim.action == "RUN" else None
        outcomes[job_id] = Outcome(_rows(using, STATE, job_id)[0][0], error)
    return list(outcomes.values())


def _run(pipeline: Pipeline[Any], claim: Claim, using: str) -> BaseException | None:
    handler, result = pipeline._handlers[claim.job_type], AttemptResult()
    with (
        _kept_open(),
        about(claim),
        restoring_tenant(connections[using]),
        _attempt.running(is_alone=True, in_test=True) as attempt,
        signalled_by(StopSignal()),
        around(pipeline._hook, claim, attempt, result),
    ):
        try:
            with transaction.atomic(using) if handler.has_transaction else _like_autocommit(using):
                _call(handler, claim, using)
                _rows(using, FINISH_ALONE, claim.job_id, claim.token)
        except (Exception, SystemExit, CancelledError) as error:
            result.error, failure = error, Failure.of(error, lambda: False)
            ending = [failure.kind, failure.with_frames(error), failure.wait, failure.reason]
            _rows(using, FAIL, claim.job_id, "", claim.token, *ending)
        return result.error


def _call(handler: Handler, claim: Claim, using: str) -> None:
    async def wait(awaitable: Awaitable[object]) -> None:
        await awaitable

    job, database = claim.job(handler.job_type), connections[using]
    _attempt.begin()
    with _strays.refusing(_strays.Lent(identity_of(database), database)) if handler.has_transaction else nullcontext():
        if inspect.isawaitable(returned := handler(job, *[database] * handler.has_transaction)):
            async_to_sync(wait)(returned)


@contextmanager
def _kept_open() -> Iterator[None]:
    """Makes `close` do nothing on the test's connections.

    Tasks and hooks often close connections, which would end the test's transactions.
    """
    with ExitStack() as patches:
        for database in connections.all(initialized_only=True):
            if database.in_atomic_block:
                patches.enter_context(patch.object(database, "close"))
        yield


@contextmanager
def _like_autocommit(using: str) -> Iterator[None]:
    """Imitates autocommit for a handler without a transaction: its rows stay even if it fails.

    Only if a failed statement has broken the test's transaction are they rolled back, so that the test can go on.
    """
    savepoint = connections[using].savepoint()
    try:
        yield
    finally:
        try:
            _rows(using, "select 1")
        except DatabaseError:
            transaction.set_rollback(False, using)
            transaction.savepoint_rollback(str(savepoint), using)


def _rows(using: str, sql: str, *parameters: Any) -> list[tuple[Any, ...]]:
    if not connections[using].in_atomic_block:
        raise Error("this must run inside a TestCase's transaction; for a test that commits, use the tailcar_jobs fixture")
    with connections[using].cursor() as cursor:
        cursor.execute(sql, parameters)
        return list(cursor.fetchall())
