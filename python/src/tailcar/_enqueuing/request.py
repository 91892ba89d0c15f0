"""Jobs that are ready to be enqueued, and the statements that write one or many."""

import hashlib
import json
import secrets
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from typing import Literal

from .._errors import Conflict
from .call import Call
from .plan import Plan, follow, follow_async

DeadParts = Literal["hold", "count"]

# JSON is sent as text, or a codec that the service has given asyncpg would encode it again.
# These statements return the ids, and for each job CREATED, KNOWN or the word for what conflicts.
ONE = """select array[job_id], array[coalesce(difference, outcome)] from tailcar_outbox.tailcar_enqueue_one(
    :job_type, cast(cast(:payload as text) as jsonb), :key, :destination, cast(:max_attempts as integer),
    cast(:max_age as interval), cast(:run_at as timestamptz), null, true, cast(cast(:unset_fields as text) as jsonb))"""
OUTCOMES = """select coalesce(array_agg(job_id order by ordinality), '{}'),
           coalesce(array_agg(coalesce(difference, outcome) order by ordinality), '{}')"""
MANY = f"{OUTCOMES} from tailcar_outbox.tailcar_insert_jobs(cast(cast(:jobs as text) as json)) with ordinality"
WITH_PARTS = f"{OUTCOMES} from tailcar_outbox.tailcar_insert_parts(:parent_id, cast(cast(:jobs as text) as json)) with ordinality"
LIMITS_GROUPS = """select bool_or(tailcar_outbox.tailcar_limits_groups(name) is not false)
    from json_array_elements_text(cast(cast(:destinations as text) as json)) as name"""
TRANSACTION_ID: Call[str] = Call("select cast(pg_current_xact_id() as text)", {}, writes=False)

SLICE_JOBS_MAX = 2_000
"""The most jobs that one statement enqueues.

At this size, small jobs take a few megabytes of the server's memory, and the round trip is a negligible part of the time.
"""
SLICE_CHARACTERS_MAX = 16 * 1024 * 1024
"""The most characters of payload in one statement. The server holds the payloads in memory several times over."""


@dataclass(frozen=True)
class Enqueued:
    """The result of enqueuing a job. The job exists once the caller's transaction commits."""

    id: str
    is_new: bool
    """Whether this call created the job. It is `False` if a job with the same key existed already."""


@dataclass(frozen=True)
class JobRequest:
    """What `JobType.job` returns. It does nothing until it is given to `enqueue_all`, or becomes a part of another job."""

    _job_type: str
    _destination: str
    _max_attempts: int | None
    _max_age: int | None
    _payload: str
    _key: str | None
    _group: str | None
    _run_at: datetime | None
    _ignores_conflict: bool
    _trace_header: str | None = None
    _unset_fields: str | None = None
    _parts: "Sequence[JobRequest] | None" = None
    _dead_parts: DeadParts | None = None
    _size: int = 1

    def _parameters(self) -> dict[str, object]:
        return {
            "job_type": self._job_type,
            "payload": self._payload,
            "unset_fields": self._unset_fields,
            "key": self._key,
            "destination": self._destination,
            "max_attempts": self._max_attempts,
            "max_age": None if self._max_age is None else timedelta(seconds=self._max_age),
            "run_at": self._run_at,
        }

    def _json(self, *, is_part: bool) -> str:
        fields: dict[str, object] = {
            "job_type": self._job_type,
            "destination": self._destination,
            **({"job_id": _random_id()} if self._key is None else {"key": self._key}),
            "max_attempts": self._max_attempts,
            "max_age_seconds": self._max_age,
            "group": self._group,
            "trace_header": self._trace_header,
            # Send the time in UTC, since PostgreSQL refuses offsets of 16 hours or more, which Python allows.
            "run_at": self._run_at and self._run_at.astimezone(timezone.utc).isoformat(),
        }
        # The payload and its unset fields are JSON text already, so they are spliced in instead of being encoded again.
        spliced = f'"unset_fields": {self._unset_fields}, ' if self._unset_fields else ""
        if is_part:
            fields |= {"size": self._size, "ignore_conflict": self._ignores_conflict}
        if self._parts is not None:
            fields["dead_parts"] = self._dead_parts
            spliced += f'"parts": {_as_json(self._parts, are_parts=True)}, '
        return f'{{"payload": {self._payload}, {spliced}{json.dumps(fields, ensure_ascii=False)[1:]}'

    def _with_parts(self) -> "list[JobRequest]":
        """Returns this job and its parts at all levels."""
        return [self, *(each for part in self._parts or () for each in part._with_parts())]

    def _id_of_key(self) -> str:
        """Returns the id that the SQL function `tailcar_job_id` derives from the job's key, by which a large batch is sorted.

        Sorting makes concurrent transactions lock the same jobs in the same order, so that they do not deadlock. A job without a
        key gets an empty string: no other transaction can enqueue that job, so its position does not matter.
        """
        if self._key is None:
            return ""
        identity = json.dumps({"job_type": self._job_type, "key": self._key}, ensure_ascii=False, separators=(",", ":"))
        return hashlib.sha256(identity.encode()).hexdigest()

    def _enqueued(self, job_id: str, outcome: str) -> Enqueued:
        if outcome in ("CREATED", "KNOWN") or self._ignores_conflict:
            return Enqueued(job_id, is_new=outcome == "CREATED")
        problem = {
            "CANCELLED": "was cancelled: call reschedule to restore it unless its keep has run out, or use another key",
            "PARTS": "already exists with other parts, or with none: use another key",
            "TIME": "already exists for another time: call reschedule if it is still waiting, or use another key",
        }.get(outcome, f"already exists with another {outcome.lower()}: add the value that differs to its key")
        raise Conflict(f"a {self._job_type} job with key {self._key!r} {problem}, or pass ignore_conflict=True to keep it as is")


def _as_json(jobs: Sequence[JobRequest], *, are_parts: bool) -> str:
    return f"[{', '.join(job._json(is_part=are_parts) for job in jobs)}]"


def _random_id() -> str:
    """Returns a random job id of the same form as the SQL function `tailcar_random_id`.

    The first three digits count quarters of an hour, so that jobs of about the same age are neighbours in the index, and inserts
    touch few of its pages.
    """
    return f"{int(time.time()) // 900 % 0x1000:03x}{secrets.token_hex(16)[3:]}"


def enqueue_all(db: object, jobs: Iterable[JobRequest]) -> list[Enqueued]:
    """Writes jobs of any types, up to 2,000 in one round trip. Within a group their order is that of `jobs`.

    After a `Conflict` the other jobs are written; roll back if you do not want them.
    """
    return follow(_enqueuing_all(requests(jobs)), db)


async def enqueue_all_async(db: object, jobs: Iterable[JobRequest]) -> list[Enqueued]:
    """`enqueue_all` for an asynchronous connection or session."""
    return await follow_async(_enqueuing_all(requests(jobs)), db)


def requests(jobs: Iterable[JobRequest]) -> list[JobRequest]:
    batch = list(jobs)
    if not all(isinstance(job, JobRequest) for job in batch):
        raise TypeError("expected jobs created by JobType.job")
    return batch


def is_in_transaction() -> Plan[bool]:
    """Two different transaction ids reveal autocommit mode."""
    return bool((yield TRANSACTION_ID) == (yield TRANSACTION_ID))


def _enqueuing_all(jobs: Sequence[JobRequest]) -> Plan[list[Enqueued]]:
    is_large = len(slices(jobs, range(len(jobs)))) > 1
    calls = _sorted_slices(jobs, (yield _limits_groups(jobs))) if is_large else []
    # A large batch is split into several statements, but only inside a transaction. In autocommit mode each would commit by itself,
    # and an error could leave half of the batch written.
    if not calls or not (yield from is_in_transaction()):
        enqueued: list[Enqueued] = yield enqueuing(jobs)
        return enqueued
    written: list[Written] = []
    for call in calls:
        written += yield call
    return [jobs[at]._enqueued(job_id, outcome) for at, job_id, outcome in sorted(written)]


def enqueuing(jobs: Sequence[JobRequest], parent_id: str | None = None) -> Call[list[Enqueued]]:
    """Returns the one statement that writes `jobs`. With `parent_id`, they become parts of that job."""

    def read(row: Sequence[Sequence[str]]) -> list[Enqueued]:
        return [job._enqueued(job_id, outcome) for job, job_id, outcome in zip(jobs, *row, strict=True)]

    if parent_id is not None or any(job._parts is not None for job in jobs):
        listed = _as_json(jobs, are_parts=parent_id is not None)
        return Call(WITH_PARTS, {"parent_id": parent_id, "jobs": listed}, read, has_parts=True)
    if len(jobs) == 1 and jobs[0]._group is None and jobs[0]._trace_header is None:
        return Call(ONE, jobs[0]._parameters(), read)
    return Call(MANY, {"jobs": _as_json(jobs, are_parts=False)}, read)


Written = tuple[int, str, str]
"""A job's position in its batch, its id and its outcome."""


def _limits_groups(jobs: Sequence[JobRequest]) -> Call[bool]:
    """Asks whether a destination of `jobs` may have a limit under which its jobs without a group form one."""
    destinations = json.dumps(sorted({job._destination for job in jobs}))
    return Call(LIMITS_GROUPS, {"destinations": destinations}, writes=False)


def _sorted_slices(jobs: Sequence[JobRequest], is_limited: bool) -> list[Call[list[Written]]]:
    """Splits a large batch into several statements. The jobs are sorted by id, so that overlapping calls do not deadlock.

    Returns an empty list if sorting would change the order within a group. If `is_limited`, the jobs without a group are one.
    """
    order = sorted(range(len(jobs)), key=lambda at: jobs[at]._id_of_key())
    last: dict[str | None, int] = {}
    for at in order:
        if (group := jobs[at]._group) is not None or is_limited:
            if last.get(group, at) > at:
                return []
            last[group] = at

    def call(positions: list[int]) -> Call[list[Written]]:
        def read(row: Sequence[Sequence[str]]) -> list[Written]:
            return list(zip(positions, row[0], row[1], strict=True))

        whole = enqueuing([jobs[at] for at in positions])
        return Call(whole.sql, whole.parameters, read, has_parts=whole.has_parts)

    return list(map(call, slices(jobs, order)))


def slices(jobs: Sequence[JobRequest], order: Iterable[int]) -> list[list[int]]:
    """Splits `order`, which holds indexes into `jobs`, into consecutive lists whose jobs each fit into one statement."""
    found: list[list[int]] = [[]]
    count = characters = 0
    for at in order:
        family = jobs[at]._with_parts()
        length = sum(len(job._payload) for job in family)
        count, characters = count + len(family), characters + length
        if found[-1] and (count > SLICE_JOBS_MAX or characters > SLICE_CHARACTERS_MAX):
            found.append([])
            count, characters = len(family), length
        found[-1].append(at)
    return found
