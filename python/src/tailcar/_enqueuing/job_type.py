"""`JobType`, through which a service enqueues, cancels, reschedules and looks up the jobs of one kind, and stores schedules."""

import json
import math
import re
from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import Generic, Literal, get_args
from zoneinfo import ZoneInfo

from typing_extensions import TypeVar

from .._errors import refused
from .._guards import watch_sessions
from . import trace as _trace
from .call import UNSTORABLE, Call
from .parts import enqueuing_one
from .payload import Codec
from .plan import Plan, follow, follow_async
from .request import DeadParts, Enqueued, JobRequest, requests
from .schedule import REMOVE, Schedule, Scheduling, Unscheduling, getting, setting
from .signal import Signal, Signalling, sending
from .status import JobState, PartStatus, Status, listing, reading
from .value import ValueCodec

P = TypeVar("P")
R = TypeVar("R", default=None)
C = TypeVar("C", default=None)
V = TypeVar("V", default=None)

Cancellation = Literal["cancelled", "finished", "unknown"]
Rescheduling = Literal["rescheduled", "too_late", "unknown"]

RETRY_FOR = timedelta(days=1)
FIRST_WAIT_SECONDS = 2
LONGEST_WAIT_SECONDS = 3600
# This is the database's upper limit both for a job's attempts and for its maximum age in seconds.
NUMBER_MAX = 999_999_999
GROUP_MAX = 256
SIZE_MAX = 10**12

CANCEL = "select lower(outcome) from tailcar_outbox.tailcar_cancel_job(:job_type, :key)"
CANCEL_PARTS = "select tailcar_outbox.tailcar_cancel_parts(:job_type, :key)"
RESCHEDULE = "select lower(outcome) from tailcar_outbox.tailcar_reschedule_job(:job_type, :key, cast(:run_at as timestamptz))"
STATE = "select tailcar_outbox.tailcar_job_state(:job_type, :key)"


class JobType(Generic[P, R, C]):
    """A kind of work: its name, the class of its payloads, and how its jobs are retried.

    `payload` is a dataclass or a pydantic model. Types with the same `destination`, which is the name by default, share a queue, a
    consumer and its pauses. A failing job is retried for at least `retry_for`, a day by default, unless `max_attempts` is given,
    and is dead once it is older than `max_age`. With `exclude_unset`, the fields of a pydantic model that were not set are not
    stored, so they get the defaults of the handler's release.

    `result` is the type of what the handler returns, and `checkpoint` that of what it passes to `Continue`. Each is any type that
    pydantic can write as JSON.

    `keep` is how long a job's payload, checkpoint, result, signals and errors stay after it has succeeded, or was cancelled or
    dismissed. By default they stay until the retention ends. A key recognises repeats and conflicts until then in any case.

    The `db` of each method is a connection or session of psycopg, SQLAlchemy or Django. The method runs in its transaction,
    and does not commit.
    """

    def __init__(
        self,
        name: str,
        payload: type[P],
        *,
        result: type[R] | None = None,
        checkpoint: type[C] | None = None,
        destination: str | None = None,
        retry_for: timedelta | None = None,
        max_attempts: int | None = None,
        max_age: timedelta | None = None,
        keep: timedelta | None = None,
        exclude_unset: bool = False,
    ) -> None:
        if not name:
            raise ValueError("job type name must not be empty")
        if not re.fullmatch(r"[A-Za-z0-9_-]+", name if destination is None else destination):
            raise ValueError(
                f"the destination for job type {name} must be a valid SQS queue name: use only letters, digits, - and _"
            )
        if max_attempts is not None and not 1 <= max_attempts <= NUMBER_MAX:
            raise ValueError(f"max_attempts must be between 1 and {NUMBER_MAX}")
        if isinstance(keep, timedelta) and keep < timedelta(0):
            raise ValueError(f"keep must not be negative, but is {keep!r}")
        if keep == timedelta(0) and result is not None:
            raise ValueError(f"job type {name} has a result, so its keep must be above zero")
        attempts, self._longest_wait = _outlasting(whole_seconds("retry_for", RETRY_FOR if retry_for is None else retry_for))
        # A session's commit must be seen even if it comes before this process's first call.
        watch_sessions()
        self.name = name
        self.destination = destination or name
        self._max_attempts = max_attempts or attempts
        # A service may enqueue a type that another service handles. What it leaves out then comes from that service's declaration.
        self._states_attempts = max_attempts is not None or retry_for is not None
        self._max_age = None if max_age is None else whole_seconds("max_age", max_age)
        self._keep = None if keep is None else 0 if keep == timedelta(0) else whole_seconds("keep", keep)
        self._codec = Codec(payload, exclude_unset=exclude_unset)
        self._result = None if result is None else ValueCodec[R]("result", result)
        self._checkpoint = None if checkpoint is None else ValueCodec[C]("checkpoint", checkpoint)

    def __repr__(self) -> str:
        return f"JobType({self.name!r})"

    def enqueue(
        self,
        db: object,
        payload: P,
        *,
        key: str | None = None,
        group: str | None = None,
        run_at: datetime | None = None,
        ignore_conflict: bool = False,
        parts: Iterable[JobRequest] | None = None,
        dead_parts: DeadParts | None = None,
    ) -> Enqueued:
        """Writes a job, which runs if and only if the transaction commits, and not before `run_at`.

        While a job of this type and `key` exists, repeating the request does nothing. Another payload, group or time raises
        `Conflict`, as does a job that you have cancelled, unless `ignore_conflict` is set. The limits of the job's destination
        apply to each `group` separately.

        With `parts`, from `JobType.job`, the job is their parent, and runs once they have all ended. A dead part holds it until
        that part is redriven or dismissed, unless `dead_parts` is `"count"`. A nested parent follows its own parent by default.
        A repeat with other parts raises `Conflict`.
        """
        job = self.job(
            payload, key=key, group=group, run_at=run_at, ignore_conflict=ignore_conflict, parts=parts, dead_parts=dead_parts
        )
        return follow(enqueuing_one(job), db)

    async def enqueue_async(
        self,
        db: object,
        payload: P,
        *,
        key: str | None = None,
        group: str | None = None,
        run_at: datetime | None = None,
        ignore_conflict: bool = False,
        parts: Iterable[JobRequest] | None = None,
        dead_parts: DeadParts | None = None,
    ) -> Enqueued:
        """`enqueue` for an asynchronous connection or session."""
        job = self.job(
            payload, key=key, group=group, run_at=run_at, ignore_conflict=ignore_conflict, parts=parts, dead_parts=dead_parts
        )
        return await follow_async(enqueuing_one(job), db)

    def job(
        self,
        payload: P,
        *,
        key: str | None = None,
        group: str | None = None,
        run_at: datetime | None = None,
        ignore_conflict: bool = False,
        parts: Iterable[JobRequest] | None = None,
        dead_parts: DeadParts | None = None,
        size: int = 1,
    ) -> JobRequest:
        """Prepares a job for `enqueue_all`, or a part of another job, without writing it.

        `size` is how much a part adds to its parent's progress. The other arguments are those of `enqueue`.
        """
        if dead_parts not in (None, *get_args(DeadParts)):
            raise refused(ValueError(f"dead_parts must be 'hold' or 'count', not {dead_parts!r}"))
        if dead_parts == "count" and parts is None:
            raise refused(ValueError("dead_parts applies only to a job with parts"))
        if type(size) is not int or not 0 <= size <= SIZE_MAX:
            raise refused(ValueError(f"size must be an integer between 0 and {SIZE_MAX}, not {size!r}"))
        text, unset_fields = self._codec.pack(payload)
        return JobRequest(
            self.name,
            self.destination,
            self._max_attempts if self._states_attempts else None,
            self._max_age,
            text,
            None if key is None else _new_key(key),
            None if group is None else group_name(group),
            None if run_at is None else _aware(run_at),
            ignore_conflict,
            _trace.current(),
            unset_fields,
            None if parts is None else requests(parts),
            dead_parts,
            size,
        )

    def cancel(self, db: object, key: str) -> Cancellation:
        """Cancels the job with `key`, and its parts. If it is running, its rows cannot commit.

        A worker stops the handler. On Lambda the handler goes on.
        """
        return Call[Cancellation](CANCEL, self._keyed(key)).run(db)

    async def cancel_async(self, db: object, key: str) -> Cancellation:
        """`cancel` for an asynchronous connection or session."""
        return await Call[Cancellation](CANCEL, self._keyed(key)).run_async(db)

    def cancel_parts(self, db: object, key: str) -> int | None:
        """Cancels the unfinished and dead parts of the job with `key`, which then runs, and returns their number.

        Returns `None` if no such job is waiting for parts.
        """
        return Call[int | None](CANCEL_PARTS, self._keyed(key)).run(db)

    async def cancel_parts_async(self, db: object, key: str) -> int | None:
        """`cancel_parts` for an asynchronous connection or session."""
        return await Call[int | None](CANCEL_PARTS, self._keyed(key)).run_async(db)

    def reschedule(self, db: object, key: str, run_at: datetime) -> Rescheduling:
        """Moves the waiting or cancelled job with `key` to the time `run_at`, and gives it all its attempts again."""
        return Call[Rescheduling](RESCHEDULE, self._keyed(key, run_at=_aware(run_at))).run(db)

    async def reschedule_async(self, db: object, key: str, run_at: datetime) -> Rescheduling:
        """`reschedule` for an asynchronous connection or session."""
        return await Call[Rescheduling](RESCHEDULE, self._keyed(key, run_at=_aware(run_at))).run_async(db)

    def signal(self, db: object, key: str, signal: Signal[V], value: V) -> Signalling:
        """Sends the job with `key` a signal, which may come before the job waits for it. No outcome aborts the transaction.

        It is `"sent"` in time, `"known"` already with this value, or `"too_late"`: it has timed out, was sent with another value,
        or the job has ended for good. `"unknown"` means that there is no such job.
        """
        return sending(self._keyed(key), signal, value).run(db)

    async def signal_async(self, db: object, key: str, signal: Signal[V], value: V) -> Signalling:
        """`signal` for an asynchronous connection or session."""
        return await sending(self._keyed(key), signal, value).run_async(db)

    def state(self, db: object, key: str) -> JobState | None:
        """Returns the state of the job with `key`.

        Returns `None` if there is no such job, or it finished so long ago that it has been removed.
        """
        return Call[JobState | None](STATE, self._keyed(key), writes=False).run(db)

    async def state_async(self, db: object, key: str) -> JobState | None:
        """`state` for an asynchronous connection or session."""
        return await Call[JobState | None](STATE, self._keyed(key), writes=False).run_async(db)

    def status(
        self, db: object, key: str | None = None, *, id: str | None = None, wait: timedelta | None = None
    ) -> Status[R] | None:
        """Returns the state, progress, result and error of the job with `key` or `id`, or `None` if there is no such job.

        With `wait`, it returns once the job has finished or that time has passed. It raises instead of waiting in a transaction
        that has written, or that cannot see new commits.

        Raises `PayloadError` if the job has succeeded without a result of the declared type, as one of an older release may have.
        Raises `Forgotten` if its result has gone with the type's `keep`.
        """
        return follow(self._reading(key, id, wait), db)

    async def status_async(
        self, db: object, key: str | None = None, *, id: str | None = None, wait: timedelta | None = None
    ) -> Status[R] | None:
        """`status` for an asynchronous connection or session."""
        return await follow_async(self._reading(key, id, wait), db)

    def list_parts(
        self, db: object, key: str | None = None, *, id: str | None = None, after: str | None = None, page_size: int = 100
    ) -> list[PartStatus]:
        """Returns up to `page_size` parts of the job with `key` or `id`, without their own parts.

        For the next page, pass the last part's id as `after`. An empty page is the last.
        """
        return listing(self._naming(key, id), after, page_size, json.loads).run(db)

    async def list_parts_async(
        self, db: object, key: str | None = None, *, id: str | None = None, after: str | None = None, page_size: int = 100
    ) -> list[PartStatus]:
        """`list_parts` for an asynchronous connection or session."""
        return await listing(self._naming(key, id), after, page_size, json.loads).run_async(db)

    def schedule(
        self, db: object, payload: P, *, key: str, cron: str, zone: str | ZoneInfo = "UTC", group: str | None = None
    ) -> Scheduling:
        """Creates or replaces the schedule with `key`. From the commit on, each tick of `cron` in `zone` gets one job.

        Raises `InvalidSchedule` for a bad expression or zone. The jobs get their destination and attempts from the pipeline that
        handles this type.
        """
        return setting(self.name, self._codec, payload, key, cron, zone, group).run(db)

    async def schedule_async(
        self, db: object, payload: P, *, key: str, cron: str, zone: str | ZoneInfo = "UTC", group: str | None = None
    ) -> Scheduling:
        """`schedule` for an asynchronous connection or session."""
        return await setting(self.name, self._codec, payload, key, cron, zone, group).run_async(db)

    def unschedule(self, db: object, key: str) -> Unscheduling:
        """Removes the schedule with `key`. A tick that was already due still gets its job."""
        return Call[Unscheduling](REMOVE, self._keyed(key)).run(db)

    async def unschedule_async(self, db: object, key: str) -> Unscheduling:
        """`unschedule` for an asynchronous connection or session."""
        return await Call[Unscheduling](REMOVE, self._keyed(key)).run_async(db)

    def get_schedule(self, db: object, key: str) -> Schedule[P] | None:
        """Returns the schedule with `key`, or `None` if there is none."""
        return getting(self.name, self._codec, _text(key)).run(db)

    async def get_schedule_async(self, db: object, key: str) -> Schedule[P] | None:
        """`get_schedule` for an asynchronous connection or session."""
        return await getting(self.name, self._codec, _text(key)).run_async(db)

    def _reading(self, key: str | None, id: str | None, wait: timedelta | None) -> Plan[Status[R] | None]:
        return reading(self._naming(key, id), self.name, self._result.decode if self._result else None, wait)

    def _naming(self, key: str | None, id: str | None) -> dict[str, object]:
        if key is not None and id is None:
            return self._keyed(key)
        if id is not None and key is None:
            return {"id": _text(id)}
        raise TypeError("expected either a key or an id")

    def _keyed(self, key: str, **more: object) -> dict[str, object]:
        return {"job_type": self.name, "key": _text(key), **more}

    def _describe(self) -> dict[str, object]:
        return {
            "name": self.name,
            "destination": self.destination,
            "max_attempts": self._max_attempts,
            "max_age": self._max_age,
            "keep": self._keep,
            "backoff_base": FIRST_WAIT_SECONDS,
            "backoff_cap": self._longest_wait,
        }


def _outlasting(outage: int) -> tuple[int, int]:
    """Returns how many attempts a job needs to outlast an outage of `outage` seconds, and the longest wait between two of them.

    This is the same calculation as that of `JobType::retry_for` in Rust.
    """
    cap = min(max(outage // 16, FIRST_WAIT_SECONDS), LONGEST_WAIT_SECONDS)
    # Plan for twice the outage, so that the attempts last long enough even if jitter cuts every wait in half.
    attempts, wait, left = 1, FIRST_WAIT_SECONDS, 2 * outage
    while wait < cap and left > 0:
        attempts, wait, left = attempts + 1, 2 * wait, max(left - wait, 0)
    return attempts + math.ceil(left / cap), cap


def whole_seconds(name: str, duration: timedelta) -> int:
    if not isinstance(duration, timedelta) or not 0 < duration.total_seconds() <= NUMBER_MAX:
        raise ValueError(f"{name} must be a positive timedelta shorter than 31 years, not {duration!r}")
    return math.ceil(duration.total_seconds())


def _aware(time: datetime) -> datetime:
    if not isinstance(time, datetime) or time.utcoffset() is None:
        raise refused(ValueError(f"run_at must be a timezone-aware datetime, not {time!r}"))
    return time


def _text(key: str) -> str:
    # If the key were not a string, PostgreSQL would find no SQL function with matching argument types, and the caller would get a
    # misleading `SchemaTooOld`.
    if not isinstance(key, str):
        raise refused(TypeError(f"key must be a string, not {key!r}"))
    if UNSTORABLE.search(key):
        raise refused(ValueError("key must not contain a NUL character or a lone surrogate"))
    return key


def _new_key(key: str) -> str:
    if key == "":
        raise refused(ValueError("key is empty: pass a key that identifies the work, or None"))
    return _text(key)


def group_name(group: str) -> str:
    if not isinstance(group, str):
        raise refused(TypeError(f"group must be a string, not {group!r}"))
    if not 1 <= len(group) <= GROUP_MAX or UNSTORABLE.search(group):
        raise refused(ValueError(f"a group name must be 1 to {GROUP_MAX} characters long, without NUL or a lone surrogate"))
    return group
