"""Runs jobs for the two test kits, `tailcar.testing` and `tailcar.django.testing`, and plays the relay's role while it does.

A job runs through its steps until it ends or waits. The SQL function that does so in production releases parents, and wakes the
jobs whose signals have come.
"""

import json
import subprocess
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timezone
from itertools import chain
from typing import Any, TypedDict

from ._command import find_command
from ._enqueuing.job_type import JobType
from ._enqueuing.request import DeadParts, JobRequest
from ._enqueuing.status import FINISHED, JOB_ID, JobState
from ._errors import Error
from ._pipeline import Pipeline

# A job that has not ended after this many steps probably never will, and would hang its test.
STEPS_MAX = 10_000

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

# `{scope}` is a condition on the table `job`, which limits a statement to the jobs that the test may touch.
NEXT = """select job_id
            from tailcar_outbox.outbox join tailcar_outbox.job using (job_id, job_type)
           where status in ('PENDING', 'SLEEPING') and next_attempt_at <= clock_timestamp() and {scope}
             and job_id <> all(%(stopped)s::text[])
             and (%(job_types)s::text[] is null or job_type = any(%(job_types)s::text[]))
             and (%(root)s::text is null or job_id in (
                  with recursive family (job_id) as (
                      select %(root)s::text collate "C"
                       union all
                      select part.job_id from family join tailcar_outbox.job as part on part.parent_id = family.job_id)
                  table family))
           order by sequence
           limit 1"""
RELEASE = """select count(*)
               from (select distinct destination from tailcar_outbox.job_part_note) as noted,
                    tailcar_outbox.tailcar_admit(destination)"""
# Above read committed, a parent is released only by the second call.
RELEASE_CALLS = 2
ADDRESS = f"select destination, {MESSAGE} from tailcar_outbox.tailcar_job_detail where job_id = %s"
STATUS = "select state, job_type, result::text from tailcar_outbox.tailcar_job_status(%s)"
REDRIVE = """select count(*)
               from (select job_id
                       from tailcar_outbox.job_death as dead join tailcar_outbox.job using (job_id, job_type)
                      where dismissed_at is null and dead_reason <> 'STALE' and not is_undone and {scope}
                        and job_type = any(%s::text[])
                        and (job.parent_id is null or job.parent_id in (select job_id from tailcar_outbox.job_waiting))
                      order by finished_at) as dead,
                    tailcar_outbox.tailcar_revive(job_id, now(), now())"""
END_WAITS = """with paused as (
                   update tailcar_outbox.lane set paused_until = now() where paused_until > now() and paused_by is null
               ), waiting as (
                   update tailcar_outbox.outbox set next_attempt_at = now()
                     from tailcar_outbox.job
                    where job.job_id = outbox.job_id and status = 'RETRY' and {scope}
                   returning outbox.job_id
               )
               select array(table waiting)"""
TIME_OUT = """update tailcar_outbox.outbox set next_attempt_at = now(), enqueued_at = least(enqueued_at, now())
               where job_id = (select id collate "C" from tailcar_outbox.tailcar_job_status(%s)) and status = 'SLEEPING'
              returning job_id"""
END_LEASE = "update tailcar_outbox.outbox set lease_until = now() where job_id = %s and status = 'CLAIMED' returning job_id"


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


class Crash(KeyboardInterrupt):
    """Simulates a crash. It derives from `KeyboardInterrupt`, the only exception that a consumer does not catch."""


class Options(TypedDict, total=False):
    """How a test's job is enqueued. `tick` makes it the periodic job of that time, and the rest is as in `JobType.enqueue`."""

    key: str
    group: str
    tick: datetime
    parts: Iterable[JobRequest]
    dead_parts: DeadParts


def request(job_type: JobType[Any, Any, Any], payload: object, options: Options) -> JobRequest:
    given: dict[str, Any] = dict(options)
    if tick := given.pop("tick", None):
        if "key" in given or tick.utcoffset() is None:
            raise ValueError("tick must be a timezone-aware datetime, and takes the place of key")
        given["key"] = f"cron:{tick.astimezone(timezone.utc):%Y-%m-%dT%H:%M:%S}Z"
    return job_type.job(payload, **given)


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


def require_id(job_id: object) -> str:
    if not isinstance(job_id, str):
        raise TypeError(f"expected a job's id, got {type(job_id).__name__}: pass its attribute `id`")
    return job_id


def time_out(first_row: Callable[[str, Any], Sequence[Any]], job_id: str) -> None:
    if not JOB_ID.fullmatch(require_id(job_id)) or first_row(STATUS, [job_id])[0] is None:
        raise Error(f"no job has the id {job_id!r}: pass the `id` that `run` or `enqueue` has returned, and not a key")
    if not first_row(TIME_OUT, [job_id]):
        raise Error(f"job {job_id} neither sleeps nor waits for a signal")


@dataclass(frozen=True)
class Delivered:
    error: BaseException | None
    has_continued: bool


@dataclass(frozen=True)
class Kit:
    pipeline: Pipeline[Any]
    first_row: Callable[[str, Any], Sequence[Any]]
    deliver: Callable[[str, str, str], Delivered]
    """Takes a job's id, its destination and its message."""
    scope: str = "true"
    skips_unknown_types: bool = True

    def run(self, job_id: str) -> Outcome:
        """Runs one job until it ends or waits, after its parts. A parent that a dead part holds gets the error of that part."""
        if (known := self._outcome(job_id, None)).state in FINISHED:
            return known
        outcomes = self.run_queued(root=job_id, first=[job_id] if known.state == "retrying" else [])
        own = next((each for each in outcomes if each.id == job_id), None)
        return own or self._outcome(job_id, next((each.error for each in outcomes if each.error), None))

    def run_queued(self, *, steps: int | None = None, root: str | None = None, first: Iterable[str] = ()) -> list[Outcome]:
        outcomes: dict[str, Outcome] = {}
        taken, stopped = Counter[str](), list[str]()
        for job_id in chain(first, self._due(root, stopped)):
            while True:
                if taken[job_id] == STEPS_MAX:
                    raise Error(f"job {job_id} has not ended after {STEPS_MAX} steps: check that its checkpoint advances")
                taken[job_id] += 1
                self.first_row(UNPARK, [job_id])
                delivered = self.deliver(job_id, *self.first_row(ADDRESS, [job_id]))
                outcomes[job_id] = self._outcome(job_id, delivered.error)
                if not delivered.has_continued or taken[job_id] == steps:
                    stopped.append(job_id)
                    break
                if outcomes[job_id].state == "waiting":
                    # It is not stopped, since a later job may send its signal.
                    break
        return list(outcomes.values())

    def run_retries(self) -> list[Outcome]:
        return self.run_queued(first=self.first_row(END_WAITS.format(scope=self.scope), [])[0])

    def redrive(self, job_type: str | None) -> list[Outcome]:
        # In production a parent is released long before anybody redrives its parts.
        self._release()
        self.first_row(REDRIVE.format(scope=self.scope), [[job_type] if job_type else list(self.pipeline._handlers)])
        return self.run_queued()

    def _release(self) -> None:
        for _ in range(RELEASE_CALLS):
            if self.first_row(RELEASE, [])[0] == 0:
                return

    def _due(self, root: str | None, stopped: list[str]) -> Iterator[str]:
        """Yields the oldest due job, again and again. The caller adds to `stopped` those that it will not run further."""
        job_types = list(self.pipeline._handlers) if self.skips_unknown_types else None
        while True:
            self._release()
            if not (
                row := self.first_row(NEXT.format(scope=self.scope), {"stopped": stopped, "job_types": job_types, "root": root})
            ):
                return
            yield row[0]

    def _outcome(self, job_id: str, error: BaseException | None) -> Outcome:
        state, job_type, result = self.first_row(STATUS, [job_id])
        outcome = Outcome(state, error, job_id)
        return outcome if result is None else replace(outcome, result=self.pipeline._handlers[job_type].result_of(result))
