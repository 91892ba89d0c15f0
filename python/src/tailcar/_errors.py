"""What the library raises, and what a handler raises to decide what happens to its job."""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta

UNDEFINED_FUNCTION = "42883"
UNDEFINED_SCHEMA = "3F000"


class Error(Exception):
    """The base of what the library raises. Errors of the database come as your driver's."""


class PayloadError(Error, ValueError):
    """A payload is too long, or its handler would not get the same values. Nothing was sent to the database."""


class Conflict(Error):
    """A job with this key exists with another payload or destination. The transaction can go on."""


class SchemaTooOld(Error):
    """The database has no outbox, or one that is older than this library."""


class Permanent(Exception):
    """The job will never succeed: it is dead. Operators filter by `reason`, a word such as `NO_ADDRESS`."""

    def __init__(self, reason: str, message: str = "") -> None:
        super().__init__(message or reason)
        self.reason = reason


class _Wait(Exception):
    def __init__(self, message: str = "", *, after: timedelta | None = None) -> None:
        if not isinstance(after, timedelta | None):
            raise TypeError(f"after must be a timedelta, not {after!r}")
        super().__init__(message)
        self.after = after


class Later(_Wait):
    """It is too early: this job waits for `after`, or for a growing delay, and uses no attempt."""


class Busy(_Wait):
    """A service that all jobs of the destination need is throttled or down: they all wait, and use no attempt."""


class GroupBusy(_Wait):
    """Something that only this job's group needs is throttled: no job of the group starts while this one waits."""


def causes(error: BaseException | None) -> Iterator[BaseException]:
    """`error`, and those that it was raised from."""
    seen = set()
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        yield error
        error = error.__cause__


def sqlstate(error: BaseException) -> str | None:
    """PostgreSQL's code, whichever driver has raised the error and whichever ORM has wrapped it."""
    codes = (getattr(cause, name, None) for cause in causes(error) for name in ("sqlstate", "pgcode"))
    return next((code for code in codes if isinstance(code, str)), None)


@contextmanager
def explaining_old_schema() -> Iterator[None]:
    """For a statement that names nothing but a function of the outbox."""
    try:
        yield
    except Exception as error:
        if sqlstate(error) in (UNDEFINED_FUNCTION, UNDEFINED_SCHEMA):
            raise SchemaTooOld(
                "the database has no outbox, or one that is older than this library: run `tailcar migrate` or deploy the stack, "
                "with a tailcar-cli that is as new as the library"
            ) from error
        raise
