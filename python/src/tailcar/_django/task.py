"""Turns a Django task into a handler, which calls the task's function with the context and the signals that Django promises."""

from __future__ import annotations

import inspect
import json
import logging
import math
from collections.abc import Awaitable, Callable
from contextlib import ExitStack
from copy import deepcopy
from dataclasses import KW_ONLY, dataclass, field, replace
from functools import cached_property
from typing import Any

from asgiref.sync import sync_to_async
from django.conf import settings
from django.db import connections, transaction
from django.db.backends.base.base import BaseDatabaseWrapper
from django.utils import timezone

from .._enqueuing.job_type import JobType
from .._errors import Busy, GroupBusy, Later, PayloadError
from .._one_line import one_line
from .._running import attempt as _attempt
from .._running.failure import NOT_RETRIED, OF_TASK, explain, has_lost_outbox
from .._running.forks import ending_forks
from .._running.handler import Handler, Job, Timeout
from .._running.output import Continue, Output
from . import results as _results
from .framework import Framework, Task, TaskResult, frameworks_of
from .reports import mail_admins, without_error_log
from .signals import has_receivers, shows_info

log = logging.getLogger("tailcar")

# The id of a Django `TaskResult` is the first `ID_LENGTH` characters of its job's id, since Django wants fewer than the 64 that the
# id of a job with a key has. The `tailcar` command and the web console accept such a prefix as a job's id.
ID_LENGTH = 32


@dataclass
class Arguments:
    args: list[Any] = field(default_factory=list)
    kwargs: dict[str, Any] = field(default_factory=dict)


@dataclass(frozen=True)
class _TaskHandler(Handler):
    _: KW_ONLY
    task: Task[..., Any]
    check_arguments: Callable[[Arguments], None]

    def check_payload(self, job: Job[Any]) -> None:
        self.check_arguments(job.payload)

    def output_of(self, returned: object) -> Output | None:
        return super().output_of(returned) if isinstance(returned, Continue) else _results.output_of(self.task, returned)

    def result_of(self, stored: str) -> object:
        return _results.return_value(json.loads(stored))

    def report_death(self, record: logging.LogRecord) -> None:
        mail_admins(record)


def handler_of(
    task: Task[..., Any], job_type: JobType[Arguments, Any, Any], *, atomic: bool, retries: bool, timeout: Timeout
) -> Handler:
    def run(job: Job[Arguments], db: BaseDatabaseWrapper | None = None) -> object:
        attempt = _Attempt(task, job, db, retries)
        try:
            returned = attempt.call()
            # The task is an async function behind a synchronous decorator, so its result still has to be awaited.
            if inspect.isawaitable(returned):
                return attempt.finish(lambda: returned)
            _attempt.finish(returned)
        except BaseException as error:
            attempt.failed(error)
            raise
        attempt.succeeded(returned)
        return None

    async def run_async(job: Job[Arguments], db: BaseDatabaseWrapper | None = None) -> None:
        # Creating the attempt sends `task_started`. Do that outside the event loop, since receivers may use the synchronous ORM.
        attempt = await sync_to_async(_Attempt)(task, job, db, retries)
        await attempt.finish(attempt.call)

    function = run_async if inspect.iscoroutinefunction(task.func) else run
    # Give the wrapper the module of the task's function. When a job fails, Tailcar cancels the asyncio tasks that the handler's
    # package has created, and it finds that package by this attribute.
    function.__module__ = task.func.__module__
    return _TaskHandler(
        job_type, function, atomic, stated_timeout=timeout, is_movable=True, task=task, check_arguments=checker_of(task)
    )


def checker_of(task: Task[..., Any]) -> Callable[[Arguments], None]:
    """Returns a function that raises unless `task` can be called with the given arguments."""
    signature = _true_signature(task.func)

    def check(arguments: Arguments) -> None:
        try:
            if signature is not None:
                signature.bind(*[None] * task.takes_context, *arguments.args, **arguments.kwargs)
        except TypeError as error:
            raise PayloadError(f"invalid arguments for task {task.module_path}: {error}") from None

    return check


def can_follow(follower: Task[..., Any], original: Task[..., Any]) -> bool:
    """Returns `False` only if no number of arguments suits both tasks, so that `follower` can take none of the original's calls."""
    fewest, most = zip(_argument_counts(follower), _argument_counts(original), strict=True)
    return bool(max(fewest) <= min(most))


def _argument_counts(task: Task[..., Any]) -> tuple[int, float]:
    if (signature := _true_signature(task.func)) is None:
        return 0, math.inf
    named = [each for each in signature.parameters.values() if each.kind not in (each.VAR_POSITIONAL, each.VAR_KEYWORD)]
    most = len(named) if len(named) == len(signature.parameters) else math.inf
    return sum(each.default is each.empty for each in named) - task.takes_context, most - task.takes_context


def _true_signature(function: Callable[..., object]) -> inspect.Signature | None:
    """Returns the parameters that a call of `function` really has to fit, or `None` if they are unknown.

    A decorator may supply or remove arguments, so the signature that it copies or declares proves nothing.
    """
    if not inspect.isfunction(function) or hasattr(function, "__signature__"):
        return None
    return inspect.signature(function, follow_wrapped=False)


class _Attempt:
    """One attempt of a task, which sends `task_started` when it is created and `task_finished` unless it snoozes or continues."""

    def __init__(self, task: Task[..., Any], job: Job[Arguments], db: BaseDatabaseWrapper | None, retries: bool) -> None:
        self._task, self._job, self._db, self._retries = task, job, db, retries
        self._started_at, self._frameworks = timezone.now(), frameworks_of(task)
        # Only a context is worth a statement, and only a retry has a past. An async task could not read it later.
        backend: Any = task.get_backend() if task.takes_context and job.attempt > 1 else None
        self._stored = backend and _results.reading(job.id).run(connections[backend._database])
        self._is_logged = any(shows_info(each.name) for each in self._frameworks)
        if self._is_heard("task_started"):
            self._in_savepoint(self._send_started, Exception)

    @cached_property
    def _results(self) -> dict[Framework, TaskResult[Any]]:
        job, now = self._job, self._started_at
        enqueued_at = job.enqueued_at if settings.USE_TZ else timezone.make_naive(job.enqueued_at)
        values: dict[str, Any] = {"id": job.id[:ID_LENGTH], "enqueued_at": enqueued_at, "started_at": now, "last_attempted_at": now}
        results = {}
        for each in self._frameworks:
            result = each.running(each.new_result(self._task, job.payload.args, job.payload.kwargs), job.attempt)
            results[each] = replace(result, **values | (_results.history(each, self._stored) if self._stored else {}))
        return results

    def call(self) -> Any:
        own = self._frameworks[0]
        context = [own.base.TaskContext(task_result=self._results[own])] if self._task.takes_context else []
        # Pass copies of the arguments, since the function may change them. The `TaskResult` for `task_finished` is built from the
        # originals, and would raise if the function had put a value into them that is not JSON.
        with ending_forks():
            returned = self._task.func(*context, *map(deepcopy, self._job.payload.args), **deepcopy(self._job.payload.kwargs))
        if inspect.isgenerator(returned) or inspect.isasyncgen(returned):
            raise TypeError(f"task {self._task.module_path} contains `yield`, so calling it would not run its body")
        return returned

    async def finish(self, call: Callable[[], Awaitable[object]]) -> None:
        try:
            with ending_forks():
                returned = await call()
            _attempt.finish(returned)
        except GeneratorExit:
            # A coroutine that is being closed must not await anything, so `task_finished` is not sent.
            raise
        except BaseException as error:
            await sync_to_async(self.failed)(error)
            raise
        await sync_to_async(self.succeeded)(returned)

    def succeeded(self, returned: object) -> None:
        if not isinstance(returned, Continue) and self._is_heard("task_finished"):
            self._in_savepoint(lambda: self._send_finished(Framework.succeeded, returned), BaseException)

    def failed(self, error: BaseException) -> None:
        vars(error)[OF_TASK] = True
        # Tasks are written for backends that never retry, so what this one has done may not be safe to repeat. One that could not
        # even connect for its first statement has written nothing.
        never_connected = has_lost_outbox(error) and (attempt := _attempt.current()) and not attempt.has_queried
        if not self._retries and not never_connected:
            vars(error)[NOT_RETRIED] = True
        if not isinstance(error, Later | Busy | GroupBusy):
            try:
                self._send_finished(Framework.failed, error)
            except Exception as of_signal:
                self._log(of_signal)

    def _is_heard(self, signal: str) -> bool:
        return self._is_logged or any(has_receivers(each.signals[signal]) for each in self._frameworks)

    def _send_started(self) -> None:
        for framework, result in self._results.items():
            framework.signals["task_started"].send_robust(type(self._task.get_backend()), task_result=result)

    def _send_finished(self, end: Callable[..., TaskResult[Any]], outcome: object) -> None:
        for framework, result in self._results.items():
            ended = end(framework, replace(result, finished_at=timezone.now()), outcome)
            with without_error_log(framework):
                framework.signals["task_finished"].send_robust(type(self._task.get_backend()), task_result=ended)

    def _in_savepoint(self, send: Callable[[], None], only_logged: type[BaseException]) -> None:
        """Calls `send`, which sends a Django signal. An exception of the class `only_logged` is logged instead of raised.

        For an atomic task this happens in a savepoint, since a receiver's failed statement would otherwise break the task's
        transaction.
        """
        savepoint = ExitStack()
        try:
            if self._db:
                savepoint.enter_context(transaction.atomic(self._db.alias))
        except Exception as error:
            # If no savepoint can be made, the transaction was lost or broken already, and the task's rows are gone. So the task
            # fails.
            self.failed(error)
            raise
        try:
            with savepoint:
                send()
        except only_logged as error:
            self._log(error)

    def _log(self, error: BaseException) -> None:
        text = "%s job %s: a task signal receiver failed; the job's outcome is not affected: %s"
        log.warning(text, self._job.job_type, self._job.id, one_line(explain(error)), exc_info=error)
