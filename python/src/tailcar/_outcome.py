"""The statements and the result types that the two test helpers, `tailcar.testing` and `tailcar.django.testing`, share."""

import json
import subprocess
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timezone
from typing import Any

from ._command import find_command
from ._enqueuing.job_type import JobType
from ._enqueuing.status import JobState
from ._errors import Error
from ._pipeline import Pipeline

# The message that the relay would send for a row of the table `outbox`.
MESSAGE = "tailcar_outbox.tailcar_message(1, job_type, job_id, redrive_generation)"
# Makes a job due at once, even if a concurrency or rate limit on its group holds it back. In production a relay or a worker lets
# such a job start when the limit allows, but a test has neither.
UNPARK = """update tailcar_outbox.outbox set next_attempt_at = now(), is_parked = false, send_at = now()
             where job_id = %s and status <> 'CLAIMED' returning job_id"""
# Registers the pipeline's job types in the database, as the `tailcar` command does in production. The database reads these rows to
# find out which failure job or undo job to enqueue when a job dies.
DECLARE = """insert into tailcar_outbox.tailcar_job_type (job_type, destination, max_attempts, backoff_base, backoff_cap, schedules,
                                                         failure_job_type, has_undo_job, digest, held_until)
             select name, destination, max_attempts, backoff_base, backoff_cap, '{}', failure_type, is_undo, 'test', now()
               from json_to_recordset(%s::text::json) as (name text, destination text, max_attempts integer,
                                                          backoff_base interval, backoff_cap interval, failure_type text,
                                                          is_undo boolean)
                 on conflict (job_type) do update
                set (destination, max_attempts, failure_job_type, has_undo_job, digest)
                        = (excluded.destination, excluded.max_attempts, excluded.failure_job_type, excluded.has_undo_job, 'test')
             returning job_type"""
# Selects the fields of `PublishedEvent` for each event of a queue, as one JSON array.
PUBLISHED = """select coalesce(json_agg(json_build_array(body, coalesce(attributes, '{}'), ordering_key, external_id)
                                        order by sequence), '[]')::text
                 from tailcar_outbox.integration_event
                where destination = %s"""
# Selects a stored schedule's expression and zone, and the time after which its next tick comes.
SCHEDULE = """select cron, zone, greatest(enqueued_until, now())
                from tailcar_outbox.tailcar_stored_schedule
               where job_type = %s and key = %s and ends_at = 'infinity'"""
FIRE = "select tailcar_outbox.tailcar_fire_schedule(%s, %s, %s, %s, %s::integer, %s::integer * interval '1 s')"


@dataclass(frozen=True)
class PublishedEvent:
    """An integration event, with the arguments that `tailcar.publish` got."""

    body: str
    attributes: dict[str, str]
    ordering_key: str | None
    id: str | None


@dataclass(frozen=True)
class Outcome:
    """What has become of a job."""

    state: JobState
    error: BaseException | None
    """The exception that the job's handler raised, if any."""
    id: str = field(default="", compare=False)
    result: Any = field(default=None, compare=False)
    """What the handler has returned, if the job has succeeded and its type declares a result."""


def declarations(pipeline: Pipeline[Any]) -> str:
    """Returns the pipeline's job types as the JSON that `DECLARE` takes as its parameter."""
    failure_jobs = {each["job_type"]: each for each in pipeline._failure_jobs}
    handlers = pipeline._handlers.items()
    return json.dumps([handler.describe() | failure_jobs.get(name, {"is_undo": False}) for name, handler in handlers])


def fire(first_row: Callable[[str, list[object]], Sequence[Any]], job_type: JobType[Any, Any, Any], key: str) -> datetime:
    """Enqueues the job of a stored schedule's next tick, and returns that tick. `first_row` runs a statement."""
    if not (schedule := first_row(SCHEDULE, [job_type.name, key])):
        raise Error(f"{job_type.name} has no schedule with the key {key!r}")
    if not (command := find_command()):
        raise Error("only the tailcar command can evaluate a cron expression: install tailcar-cli")
    cron, zone, after = schedule
    seconds = subprocess.check_output([command, "next-tick", "--", cron, zone, str(int(after.timestamp()))])
    tick = datetime.fromtimestamp(int(seconds), timezone.utc)
    first_row(FIRE, [job_type.name, key, tick, job_type.destination, job_type._max_attempts, job_type._max_age])
    return tick
