"""A user's handler, the job that it gets, and how it is called."""

import inspect
import json
import logging
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from types import EllipsisType
from typing import Any, Generic, Literal, get_args

from typing_extensions import TypeVar

from .._enqueuing.job_type import JobType, whole_seconds
from .._enqueuing.signal import Signal
from .._enqueuing.status import Parts
from .._errors import PayloadError, Unrunnable
from . import attempt as _attempt
from .forks import ending_forks
from .output import Output, output_of

P = TypeVar("P")
C = TypeVar("C", default=Any)
V = TypeVar("V", default=Any)

Isolation = Literal["read committed", "repeatable read", "serializable"]
# The isolation levels, ordered from the weakest to the strictest.
ISOLATIONS: tuple[Isolation, ...] = get_args(Isolation)
Timeout = timedelta | None | EllipsisType
"""A handler's timeout, `None` for no limit, or `...` for the worker's default."""


@dataclass(frozen=True)
class Death:
    """Describes why a job has died, for its failure job or undo job.

    It stays the same if the dead job is redriven or deleted.
    """

    job_id: str
    """The id of the dead job."""
    reason: str
    """A word in capitals, such as `ATTEMPTS_EXHAUSTED`, `EXPIRED`, or the reason of a `Permanent`.

    For an undo job it may also be `CANCELLED` or `STALE`.
    """
    error: str | None
    """The dead job's last error. A job that has expired before its first attempt has none."""
    _checkpoint: Any = field(default=None, compare=False, repr=False)
    _why_unreadable: str | None = field(default=None, compare=False, repr=False)

    @property
    def checkpoint(self) -> Any:
        """The dead job's last checkpoint, if it had committed a step. The step after that may have had effects too.

        If this release cannot read it, asking for it makes the job wait for a release that can.
        """
        if self._why_unreadable:
            raise Unrunnable(self._why_unreadable)
        return self._checkpoint


@dataclass(frozen=True)
class Job(Generic[P, C]):
    """The job that a handler is called with: its payload, and facts about this attempt."""

    id: str
    """The job's id. It is the same in every attempt and step."""
    payload: P
    key: str | None
    """The first 256 characters of the key with which the job was enqueued, if it has one."""
    attempt: int
    """The number of this attempt, counted from 1 in each step."""
    max_attempts: int
    deferrals: int
    """How often the handler has raised `Later`, `Busy` or `GroupBusy` for this job."""
    enqueued_at: datetime
    """When the job was enqueued or redriven. For a scheduled or periodic job, this is when it was due."""
    group: str | None = None
    tick: datetime | None = None
    """For a periodic job, the time in the schedule that the job stands for, however late it runs."""
    # The remaining fields are left out of comparisons, so that a job still equals one that a test has built without them.
    job_type: str = field(default="", compare=False)
    """The name of the job's type."""
    trace_header: str | None = field(default=None, compare=False)
    """The header of the trace in which the job was enqueued. See `trace_with`."""
    death: Death | None = field(default=None, compare=False)
    """Which job has died and why, if this is a failure job or an undo job. Otherwise it is `None`."""
    checkpoint: C | None = field(default=None, compare=False)
    """What the previous step has passed to `Continue`. It is `None` in the first step."""
    step: int = field(default=0, compare=False)
    """How many steps the job has committed."""
    parent_id: str | None = field(default=None, compare=False)
    """The id of the job whose part this is."""
    parts: Parts | None = field(default=None, compare=False)
    """How this job's parts have ended, if it was enqueued with parts."""
    _signals: dict[str, Any] | None = field(default=None, compare=False, repr=False)

    def signal(self, signal: Signal[V]) -> V | None:
        """Returns the value of `signal` if it was sent before this attempt, or `None` if it has timed out or may still come.

        A value of another type makes the job wait for a release that can read it, so read signals before any outside effect.
        """
        if not self._signals or signal.name not in self._signals["sent"]:
            return None
        try:
            return signal._codec.decode(json.dumps(self._signals["sent"][signal.name]))
        except PayloadError as error:
            raise Unrunnable(str(error)) from None

    def has_timed_out(self, signal: Signal[Any]) -> bool:
        """Whether a wait for `signal` has timed out, so that it can never come."""
        return self._signals is not None and signal.name in self._signals["timed_out"]

    @property
    def idempotency_key(self) -> str:
        """A key for other services, which is the same in every attempt of a step. In the first step it is the job's id."""
        return f"{self.id}-{self.step}" if self.step else self.id


@dataclass(frozen=True)
class Handler:
    """A user's function together with its job type and options. Creating it checks that the function can be a handler."""

    job_type: JobType[Any, Any, Any]
    function: Callable[..., object]
    has_transaction: bool
    isolation: Isolation | None = None
    stated_timeout: Timeout = ...
    is_movable: bool = False
    """Whether this handler's jobs may be enqueued for any destination (queue) of the pipeline, as Django tasks may.

    Otherwise it runs a job in another destination than its type's only if neither a group nor a limit is involved.
    """

    def __post_init__(self) -> None:
        parameters = ("job", "db") if self.has_transaction else ("job",)
        try:
            # Some callables, such as those of `sync_to_async`, have no signature that Python can read. They are accepted unchecked.
            with suppress(ValueError):
                inspect.signature(self.function, follow_wrapped=False).bind(*parameters)
        except TypeError:
            raise TypeError(f"{self} must take ({', '.join(parameters)})") from None
        if inspect.isgeneratorfunction(self.function) or inspect.isasyncgenfunction(self.function):
            raise self._yields()
        if self.isolation not in (None, *ISOLATIONS):
            raise ValueError(f"isolation must be one of {', '.join(map(repr, ISOLATIONS))}, not {self.isolation!r}")
        if self.timeout is not None:
            whole_seconds("timeout", self.timeout)

    @property
    def timeout(self) -> timedelta | None:
        """The timeout that this library enforces. A worker's default is enforced by its parent process."""
        return None if self.stated_timeout is ... else self.stated_timeout

    def __str__(self) -> str:
        return f"the handler for {self.job_type.name} jobs"

    def __call__(self, *arguments: object) -> object:
        with ending_forks():
            returned = self.function(*arguments)
        # A decorator can hide a generator function from the check in `__post_init__`, so check the result too.
        if inspect.isgenerator(returned) or inspect.isasyncgen(returned):
            raise self._yields()
        if inspect.isawaitable(returned):
            return _attempt.finish_async(returned)
        _attempt.finish(returned)
        return returned

    def describe(self) -> dict[str, object]:
        timeout = self.timeout.total_seconds() if self.timeout else None
        return self.job_type._describe() | {
            "has_transaction": self.has_transaction,
            "is_movable": self.is_movable,
            "timeout": timeout,
            "has_default_timeout": self.stated_timeout is ...,
        }

    def check_payload(self, job: Job[Any]) -> None:
        """Raises `PayloadError` if the payload has been decoded, but the user's function cannot be called with it."""

    def output_of(self, returned: object) -> Output | None:
        return output_of(self.job_type, returned)

    def result_of(self, stored: str) -> object:
        """Reads the result that `output_of` has written, for a test."""
        return self.job_type._result and self.job_type._result.decode(stored)

    def report_death(self, record: logging.LogRecord) -> None:
        """Receives the log record of a job's death, for a framework such as Django that has its own way to notify people."""

    def serves(self, destination: str) -> bool:
        return self.is_movable or self.job_type.destination == destination

    def is_async(self) -> bool:
        return inspect.iscoroutinefunction(self.function) or inspect.iscoroutinefunction(type(self.function).__call__)

    def package(self) -> str:
        return str(getattr(self.function, "__module__", "")).partition(".")[0]

    def _yields(self) -> TypeError:
        return TypeError(f"{self} contains `yield`, so calling it would not run its body")
