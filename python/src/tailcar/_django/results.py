"""Stores a task's return value as its job's result, and builds Django's `TaskResult` from what the outbox knows of the job."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import datetime, timezone
from typing import Any

from django.conf import settings
from django.utils.timezone import make_naive

from .._enqueuing.call import Call
from .._enqueuing.value import ValueCodec
from .._errors import PayloadError
from .._running.failure import CLASS_LINE
from .._running.output import Output
from .framework import Framework, Task, TaskResult, Unstored, frameworks_of

READ = "select cast(tailcar_outbox.tailcar_task_result(:result_id) as text)"
# A task whose value cannot be stored succeeds all the same. Its result is then an object with only this key, which says why.
UNSTORED = "tailcar:unstored"
# This stands for the class of an error that no task has raised, such as a crash or an expiry.
NO_CLASS = "tailcar.Error"

_codec: ValueCodec[Any] = ValueCodec("return value", Any)


def output_of(task: Task[..., Any], returned: object) -> Output | None:
    if returned is None:
        return None
    try:
        # The framework converts a return value as it does an argument.
        [plain] = frameworks_of(task)[0].new_result(task, [returned], {}).args
        return Output.result(_codec.encode(plain))
    except Exception as error:
        why = str(error) if isinstance(error, PayloadError) else f"this {type(returned).__name__} value is not plain JSON"
        return Output.result(json.dumps({UNSTORED: why}))


def return_value(result: object) -> object:
    """Takes a job's result as plain JSON."""
    return Unstored(result[UNSTORED]) if isinstance(result, dict) and result.keys() == {UNSTORED} else result


def decode(text: str) -> Any:
    """Takes a job's result as JSON text. One that could not be stored reads as `None`, so that the rest of a status can be read."""
    return None if isinstance(value := return_value(json.loads(text)), Unstored) else value


def reading(result_id: str) -> Call[dict[str, Any] | None]:
    return Call(READ, {"result_id": result_id}, lambda row: row[0] and json.loads(row[0]), writes=False)


def task_result(task: Task[..., Any], result_id: str, stored: dict[str, Any]) -> TaskResult[Any]:
    """`stored` is what the SQL function `tailcar_task_result` has returned."""
    framework = frameworks_of(task)[0]
    if stored["destination"] != task.queue_name and stored["destination"] in task.get_backend().queues:
        task = task.using(queue_name=stored["destination"])
    if run_after := _time(stored["run_after"]):
        task = task.using(run_after=run_after)
    result = framework.new_result(task, stored["payload"]["args"], stored["payload"]["kwargs"])
    result = replace(framework.running(result, stored["attempts"] or 0), id=result_id, **history(framework, stored))
    statuses = framework.base.TaskResultStatus
    match stored["state"]:
        case "succeeded":
            return framework.succeeded(result, return_value(stored["result"]))
        case "dead" | "cancelled":
            return replace(result, status=statuses.FAILED)
        case state:
            return result if state == "running" or stored["steps"] else replace(result, status=statuses.READY)


def history(framework: Framework, stored: dict[str, Any]) -> dict[str, Any]:
    times = {name: _time(stored[name]) for name in ("enqueued_at", "started_at", "last_attempted_at", "finished_at")}
    return {"errors": _errors(framework, stored), **times}


def _errors(framework: Framework, stored: dict[str, Any]) -> list[Any]:
    texts = stored["errors"]
    if stored["dead_reason"] and (not texts or stored["last_error"] != texts[-1]):
        texts = [*texts, ": ".join(filter(None, (stored["dead_reason"], stored["last_error"])))]
    return [_error(framework, text) for text in texts]


def _error(framework: Framework, text: str) -> Any:
    traceback, has_class, path = text.rpartition(CLASS_LINE)
    if not has_class or "\n" in path:
        traceback, path = text, NO_CLASS
    return framework.base.TaskError(exception_class_path=path, traceback=traceback)


def _time(seconds: float | None) -> datetime | None:
    if seconds is None:
        return None
    time = datetime.fromtimestamp(seconds, timezone.utc)
    return time if settings.USE_TZ else make_naive(time)
