"""The statements that set, read and remove a stored schedule. All rules about expressions and zones are in SQL."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Generic, Literal, TypeVar
from zoneinfo import ZoneInfo

from .._errors import InvalidSchedule
from .call import Call
from .payload import Codec
from .status import JobState

P = TypeVar("P")

Scheduling = Literal["created", "changed", "unchanged"]
Unscheduling = Literal["removed", "unknown"]

ARGUMENTS = ":job_type, :key, :cron, :zone, cast(cast(:payload as text) as jsonb), :group"
# The arguments are checked first, because an error of `tailcar_set_schedule` would abort the caller's transaction.
SET = f"""select case when message is null
                      then lower(tailcar_outbox.tailcar_set_schedule({ARGUMENTS}, cast(cast(:unset_fields as text) as jsonb)))
                 end, argument, message
            from tailcar_outbox.tailcar_schedule_error({ARGUMENTS})"""
REMOVE = "select lower(tailcar_outbox.tailcar_remove_schedule(:job_type, :key))"
# The join gives a row even if there is no such schedule.
GET = """select cast(payload as text), cast(unset_fields as text), cron, zone, group_name, next_tick, last_tick, last_job_id,
                last_state, error
           from (select) as one
           left join tailcar_outbox.tailcar_get_schedule(:job_type, :key) on true"""


@dataclass(frozen=True)
class Schedule(Generic[P]):
    """A stored schedule, with what has become of it."""

    payload: P
    cron: str
    zone: str
    group: str | None
    next_tick: datetime | None
    """`None` until a worker or the reconciler has seen the new or edited schedule, which takes up to a minute."""
    last_tick: datetime | None
    last_job_id: str | None
    last_state: JobState | None
    """The state of the last tick's job, or `None` if there is none or it has been removed."""
    error: str | None
    """Why the schedule enqueues no jobs at present."""


def setting(
    job_type: str, codec: Codec[P], payload: P, key: str, cron: str, zone: str | ZoneInfo, group: str | None
) -> Call[Scheduling]:
    def read(row: Sequence[Any]) -> Scheduling:
        outcome: Scheduling = row[0]
        if row[2]:
            raise InvalidSchedule(row[1].removesuffix("_name"), row[2])
        return outcome

    texts = {"key": key, "cron": cron, "zone": zone.key if isinstance(zone, ZoneInfo) else zone, "group": group}
    for name, text in texts.items():
        if not isinstance(text, str | None):
            raise TypeError(f"{name} must be a string, not {text!r}")
        # PostgreSQL cannot even receive this character.
        if text and "\0" in text:
            raise InvalidSchedule(name, f"{name} must not contain a NUL character")
    text, unset_fields = codec.pack(payload)
    return Call(SET, {"job_type": job_type, **texts, "payload": text, "unset_fields": unset_fields}, read)


def getting(job_type: str, codec: Codec[P], key: str) -> Call[Schedule[P] | None]:
    def read(row: Sequence[Any]) -> Schedule[P] | None:
        return None if row[0] is None else Schedule(codec.unpack(row[0], row[1]), *row[2:])

    return Call(GET, {"job_type": job_type, "key": key}, read, writes=False)
