"""Turns what a handler has returned into the *output* that commits with its job: a result, or a step's checkpoint.

All checks happen here, before any statement. A value that PostgreSQL refused would be retried, although no retry can help.
"""

from dataclasses import dataclass, field
from datetime import timedelta
from json import dumps
from typing import Any, Generic, TypeVar

from .._enqueuing.job_type import JobType
from .._enqueuing.signal import Signal
from .._enqueuing.value import ValueCodec
from .._errors import PayloadError, Permanent

C_co = TypeVar("C_co", covariant=True)

BAD_RESULT, BAD_CHECKPOINT = "BAD_RESULT", "BAD_CHECKPOINT"
COUNT_MAX = 2**63 - 1
WAIT_MAX = timedelta(days=1000 * 366)


@dataclass(frozen=True)
class Continue(Generic[C_co]):
    """Return this from a handler to commit a step. The job then runs again, with `checkpoint` in `job.checkpoint`."""

    checkpoint: C_co
    progress: tuple[int, int | None] | None = field(default=None, kw_only=True)
    """How much is done, and the total if it is known. Without it, the job keeps the progress of its previous step."""
    wait_for: Signal[Any] | None = field(default=None, kw_only=True)
    """The next step runs when this signal has come, or else after `timeout` or `sleep`. Give one of the two."""
    sleep: timedelta | None = field(default=None, kw_only=True)
    """How long until the next step. The signal can still come afterwards, so that step can remind somebody and wait again."""
    timeout: timedelta | None = field(default=None, kw_only=True)
    """How long until the signal is too late."""


@dataclass(frozen=True)
class Output:
    json: str
    """The argument `output` of the SQL function `tailcar_finish_with`."""
    is_step: bool = False

    @classmethod
    def result(cls, json: str) -> "Output":
        return cls(f'{{"result":{json}}}')


def output_of(job_type: JobType[Any, Any, Any], returned: object) -> Output | None:
    """Returns `None` for a job that ends without a result. Raises `Permanent` for a value that cannot be stored."""
    if not isinstance(returned, Continue):
        return Output.result(_encode(job_type._result, returned, BAD_RESULT)) if job_type._result else None
    if job_type._checkpoint is None:
        why = f"its handler returned Continue, but {job_type.name} declares no checkpoint: give it one, such as checkpoint=int"
        raise Permanent(BAD_CHECKPOINT, why)
    checkpoint = _encode(job_type._checkpoint, returned.checkpoint, BAD_CHECKPOINT)
    return Output(f'{{"checkpoint":{checkpoint}{_progress(returned.progress)}{_wait(returned)}}}', is_step=True)


def _encode(codec: ValueCodec[Any], value: object, reason: str) -> str:
    try:
        return codec.encode(value)
    except (PayloadError, RecursionError) as error:
        raise Permanent(reason, str(error)) from None


def _wait(step: Continue[Any]) -> str:
    match step.wait_for, step.sleep, step.timeout:
        case None, None, None:
            return ""
        case (Signal() | None, timedelta() as time, None) | (Signal(), None, timedelta() as time) if time <= WAIT_MAX:
            # A deadline minus the present time is negative once the deadline has passed.
            name, seconds = step.wait_for and step.wait_for.name, max(time.total_seconds(), 0)
            return f',"wait_for":{dumps(name)},"{"sleep" if step.timeout is None else "timeout"}":{seconds}'
    raise Permanent(
        BAD_CHECKPOINT,
        "Continue takes `sleep`, or a Signal in `wait_for` with either `timeout` or `sleep`, each a timedelta of up to 1000 years, "
        f"not wait_for={step.wait_for!r}, sleep={step.sleep!r}, timeout={step.timeout!r}",
    )


def _progress(progress: object) -> str:
    match progress:
        case None:
            return ""
        case (int(done), None) if 0 <= done <= COUNT_MAX:
            return f',"done":{done:d}'
        case (int(done), int(total)) if 0 <= done <= COUNT_MAX and 0 <= total <= COUNT_MAX:
            return f',"done":{done:d},"total":{total:d}'
    raise Permanent(BAD_CHECKPOINT, f"progress must be (done, total), in whole numbers that are not negative, not {progress!r}")
