"""A kind of work, and what a service does with its jobs."""

import math
import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Generic, Literal, TypeVar

from ._call import Call
from ._errors import Conflict
from ._payload import Codec

P = TypeVar("P")

JobState = Literal["scheduled", "queued", "running", "retrying", "succeeded", "dead", "cancelled"]
Cancellation = Literal["cancelled", "finished", "unknown"]
Rescheduling = Literal["rescheduled", "too_late", "unknown"]

FIRST_WAIT_SECONDS = 2
LONGEST_WAIT_SECONDS = 3600
# The database's limit on attempts, and on an age in seconds.
NUMBER_MAX = 999_999_999

ENQUEUE = """select job_id, outcome from tailcar_outbox.tailcar_try_enqueue_job(
    :job_type, cast(:payload as jsonb), :key, :destination, cast(:max_attempts as integer), cast(:max_age as interval),
    cast(:run_at as timestamptz))"""
CANCEL = "select lower(outcome) from tailcar_outbox.tailcar_cancel_job(:job_type, :key)"
RESCHEDULE = "select lower(outcome) from tailcar_outbox.tailcar_reschedule_job(:job_type, :key, cast(:run_at as timestamptz))"
STATE = "select tailcar_outbox.tailcar_job_state(:job_type, :key)"


@dataclass(frozen=True)
class Enqueued:
    """A job that exists, once its transaction commits."""

    id: str
    is_new: bool
    """`False` if a job with its key existed already."""


class JobType(Generic[P]):
    """A kind of work: its name, the class of its payloads, and how its jobs are retried.

    `payload` is a dataclass or a pydantic model. Types with the same `destination`, which is the name by default, share a
    queue, a consumer and its pauses. A job survives an outage of `retry_for`, unless `max_attempts` says otherwise, and is
    dead once it is older than `max_age`.

    The `db` of each method is a connection or session of psycopg, SQLAlchemy or Django. The method runs in its transaction,
    and does not commit.
    """

    def __init__(
        self,
        name: str,
        payload: type[P],
        *,
        destination: str | None = None,
        retry_for: timedelta = timedelta(days=1),
        max_attempts: int | None = None,
        max_age: timedelta | None = None,
    ) -> None:
        if not name:
            raise ValueError("a job type needs a name")
        if not re.fullmatch(r"[A-Za-z0-9_-]+", name if destination is None else destination):
            raise ValueError(f"give the job type {name} a destination of letters, digits, - and _, which can name an SQS queue")
        if max_attempts is not None and not 1 <= max_attempts <= NUMBER_MAX:
            raise ValueError(f"max_attempts must be from 1 to {NUMBER_MAX}")
        attempts, self._longest_wait = _outlasting(_seconds("retry_for", retry_for))
        self.name = name
        self.destination = destination or name
        self._max_attempts = max_attempts or attempts
        self._max_age = None if max_age is None else _seconds("max_age", max_age)
        self._codec = Codec(payload)

    def __repr__(self) -> str:
        return f"JobType({self.name!r})"

    def enqueue(
        self, db: object, payload: P, *, key: str | None = None, run_at: datetime | None = None, ignore_conflict: bool = False
    ) -> Enqueued:
        """Writes a job, which runs if and only if the transaction commits, and not before `run_at`.

        While a job of this type and `key` exists, enqueuing it again does nothing. If its payload differs, that raises
        `Conflict`, unless `ignore_conflict` is set.
        """
        return self._enqueue(payload, key, run_at, ignore_conflict).run(db)

    async def enqueue_async(
        self, db: object, payload: P, *, key: str | None = None, run_at: datetime | None = None, ignore_conflict: bool = False
    ) -> Enqueued:
        """`enqueue` for an asynchronous connection or session."""
        return await self._enqueue(payload, key, run_at, ignore_conflict).run_async(db)

    def cancel(self, db: object, key: str) -> Cancellation:
        """Cancels the job with `key`. If it is running, its handler goes on, but its rows cannot commit."""
        outcome: Cancellation = self._about(key, CANCEL).run(db)
        return outcome

    async def cancel_async(self, db: object, key: str) -> Cancellation:
        """`cancel` for an asynchronous connection or session."""
        outcome: Cancellation = await self._about(key, CANCEL).run_async(db)
        return outcome

    def reschedule(self, db: object, key: str, run_at: datetime) -> Rescheduling:
        """Has the waiting or cancelled job with `key` run at another time, with all its attempts."""
        outcome: Rescheduling = self._about(key, RESCHEDULE, run_at=_aware(run_at)).run(db)
        return outcome

    async def reschedule_async(self, db: object, key: str, run_at: datetime) -> Rescheduling:
        """`reschedule` for an asynchronous connection or session."""
        outcome: Rescheduling = await self._about(key, RESCHEDULE, run_at=_aware(run_at)).run_async(db)
        return outcome

    def state(self, db: object, key: str) -> JobState | None:
        """`None` if there is no job with `key`, or it finished so long ago that it has been removed."""
        state: JobState | None = self._about(key, STATE).run(db)
        return state

    async def state_async(self, db: object, key: str) -> JobState | None:
        """`state` for an asynchronous connection or session."""
        state: JobState | None = await self._about(key, STATE).run_async(db)
        return state

    def _enqueue(self, payload: P, key: str | None, run_at: datetime | None, ignore_conflict: bool) -> Call[Enqueued]:
        def read(row: Sequence[Any]) -> Enqueued:
            job_id, outcome = row
            if outcome == "CONFLICT" and not ignore_conflict:
                raise Conflict(f"a {self.name} job with the key {key!r} already exists with another payload or destination")
            return Enqueued(job_id, is_new=outcome == "CREATED")

        parameters: dict[str, object] = {
            "job_type": self.name,
            "payload": self._codec.encode(payload),
            "key": None if key is None else _text(key),
            "destination": self.destination,
            "max_attempts": self._max_attempts,
            "max_age": None if self._max_age is None else timedelta(seconds=self._max_age),
            "run_at": None if run_at is None else _aware(run_at),
        }
        return Call(ENQUEUE, parameters, read)

    def _about(self, key: str, sql: str, **more: object) -> Call[Any]:
        return Call(sql, {"job_type": self.name, "key": _text(key), **more}, lambda row: row[0])

    def _describe(self) -> dict[str, object]:
        return {
            "name": self.name,
            "destination": self.destination,
            "max_attempts": self._max_attempts,
            "max_age": self._max_age,
            "backoff_base": FIRST_WAIT_SECONDS,
            "backoff_cap": self._longest_wait,
        }


def _outlasting(outage: int) -> tuple[int, int]:
    """The attempts and the longest wait that outlast so many seconds, as `JobType::retry_for` has them in Rust."""
    cap = min(max(outage // 16, FIRST_WAIT_SECONDS), LONGEST_WAIT_SECONDS)
    # Twice the outage, so that it holds even if jitter cuts every wait in half.
    attempts, wait, left = 1, FIRST_WAIT_SECONDS, 2 * outage
    while wait < cap and left > 0:
        attempts, wait, left = attempts + 1, 2 * wait, max(left - wait, 0)
    return attempts + math.ceil(left / cap), cap


def _seconds(name: str, duration: timedelta) -> int:
    if not isinstance(duration, timedelta) or not 0 < duration.total_seconds() <= NUMBER_MAX:
        raise ValueError(f"{name} must be a timedelta above zero and below 31 years, not {duration!r}")
    return math.ceil(duration.total_seconds())


def _aware(time: datetime) -> datetime:
    if not isinstance(time, datetime) or time.utcoffset() is None:
        raise ValueError(f"run_at must be a datetime with a time zone, not {time!r}")
    return time


def _text(key: str) -> str:
    # Otherwise PostgreSQL finds no such function, which would read like an old schema.
    if not isinstance(key, str):
        raise TypeError(f"a key must be text, not {key!r}")
    if "\0" in key:
        raise ValueError("a key cannot have a NUL")
    return key
