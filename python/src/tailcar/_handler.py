"""A user's handler, the job that it gets, and how it is called."""

import inspect
import logging
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Generic, Literal, TypeVar, get_args

from ._forks import await_ending_forks, ending_forks
from ._job_type import JobType, whole_seconds

P = TypeVar("P")

Isolation = Literal["read committed", "repeatable read", "serializable"]
# The weakest first.
ISOLATIONS: tuple[Isolation, ...] = get_args(Isolation)


@dataclass(frozen=True)
class Death:
    """Why a job has died, as its failure job gets it. It stays the same if the dead job is redriven or deleted."""

    job_id: str
    """The id of the dead job."""
    reason: str
    """A word in capitals, such as `ATTEMPTS_EXHAUSTED`, `EXPIRED`, or the reason of a `Permanent`."""
    error: str | None
    """The dead job's last error. A job that has expired before its first attempt has none."""


@dataclass(frozen=True)
class Job(Generic[P]):
    """What a handler gets."""

    id: str
    """The same in every attempt, so it is a good idempotency key for other services."""
    payload: P
    key: str | None
    """Its first 256 characters."""
    attempt: int
    """From 1."""
    max_attempts: int
    deferrals: int
    """How often the handler has raised `Later`, `Busy` or `GroupBusy` for it."""
    enqueued_at: datetime
    """When it was enqueued or redriven; for a scheduled or periodic job, when it was due."""
    group: str | None = None
    tick: datetime | None = None
    """The time in its schedule that a periodic job stands for, however late it runs."""
    # Not compared, so that a job still equals one that a test has built without them.
    job_type: str = field(default="", compare=False)
    """The name of its type."""
    trace_header: str | None = field(default=None, compare=False)
    """The trace that it was enqueued in: see `trace_with`."""
    death: Death | None = field(default=None, compare=False)
    """For a failure job: which job has died, and why. See `Pipeline.on_failure`."""


@dataclass(frozen=True)
class Handler:
    job_type: JobType[Any]
    function: Callable[..., object]
    has_transaction: bool
    isolation: Isolation | None = None
    timeout: timedelta | None = None
    is_movable: bool = False
    """Whether its jobs may be enqueued for any destination of the pipeline."""
    warned_of: set[str] = field(default_factory=set)

    def __post_init__(self) -> None:
        parameters = ("job", "db") if self.has_transaction else ("job",)
        try:
            # Some callables have no signature that Python can read, such as those of `sync_to_async`.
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

    def __str__(self) -> str:
        return f"the handler of {self.job_type.name} jobs"

    def __call__(self, *arguments: object) -> object:
        with ending_forks():
            returned = self.function(*arguments)
        # A decorator has hidden it.
        if inspect.isgenerator(returned) or inspect.isasyncgen(returned):
            raise self._yields()
        return await_ending_forks(returned) if inspect.isawaitable(returned) else returned

    def describe(self) -> dict[str, object]:
        timeout = self.timeout.total_seconds() if self.timeout else None
        return self.job_type._describe() | {
            "has_transaction": self.has_transaction,
            "checks_kind": True,
            "reads_death": True,
            "is_movable": self.is_movable,
            "timeout": timeout,
        }

    def has_returned(self, job: Job[Any]) -> bool:
        """Whether the service's function has done this attempt's work, although the call around it has raised."""
        return False

    def report_death(self, record: logging.LogRecord) -> None:
        """Gets the record of a dead job, for a framework that has its own way to tell people."""

    def serves(self, destination: str) -> bool:
        return self.is_movable or self.job_type.destination == destination

    def is_async(self) -> bool:
        return inspect.iscoroutinefunction(self.function) or inspect.iscoroutinefunction(type(self.function).__call__)

    def package(self) -> str:
        return str(getattr(self.function, "__module__", "")).partition(".")[0]

    def _yields(self) -> TypeError:
        return TypeError(f"{self} has a `yield`, so calling it would run none of it")
