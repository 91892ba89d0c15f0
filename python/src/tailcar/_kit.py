"""Runs jobs for the two test kits, `tailcar.testing` and `tailcar.django.testing`, and plays the relay's role while it does.

A job runs through its steps until it ends or waits. The SQL function that does so in production releases parents, and wakes the
jobs whose signals have come.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timezone
from itertools import chain
from typing import Any, TypedDict

from ._enqueuing.job_type import JobType
from ._enqueuing.request import DeadParts, JobRequest
from ._enqueuing.status import FINISHED
from ._errors import Error
from ._outcome import MESSAGE, UNPARK, Outcome
from ._pipeline import Pipeline

# A job that has not ended after this many steps probably never will, and would hang its test.
STEPS_MAX = 10_000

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


def time_out(first_row: Callable[[str, Any], Sequence[Any]], job_id: str) -> None:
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
