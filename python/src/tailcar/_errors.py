"""What the library raises, and what a handler raises to decide what happens to its job."""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta

UNDEFINED_FUNCTION = "42883"
UNDEFINED_SETTING = "42704"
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


class Blocked(Exception):
    """Tailcar cannot go on with an attempt, and that is not the job's fault."""


def unsupported(package: str, version: str, why: str) -> Error:
    """For a package whose private parts are not as the library needs them."""
    return Error(f"{package} {version} is not supported, since {why}: upgrade tailcar, or install another version of {package}")


def causes(error: BaseException) -> Iterator[BaseException]:
    """`error`, those that it was raised from, and the members of each exception group among them. The outermost come first."""
    found, seen = [error], {id(error)}
    for each in found:
        yield each
        # By name, since before Python 3.11 it comes from a package.
        is_group = any(base.__name__ == "BaseExceptionGroup" for base in type(each).__mro__)
        members = getattr(each, "exceptions", ()) if is_group else ()
        # Of tasks that fail together, one that gives up decides.
        for cause in (*sorted(members, key=lambda member: not isinstance(member, Permanent)), each.__cause__):
            if cause is not None and id(cause) not in seen:
                seen.add(id(cause))
                found.append(cause)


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
        # SQLAlchemy may have flushed the service's own statements first.
        statement = getattr(error, "statement", None)
        is_ours = statement is None or "tailcar_outbox." in statement
        if is_ours and sqlstate(error) in (UNDEFINED_FUNCTION, UNDEFINED_SETTING, UNDEFINED_SCHEMA):
            raise SchemaTooOld(
                "the database has no outbox, or one that is older than this library: run `tailcar migrate` or deploy the stack, "
                "with a tailcar-cli that is as new as the library"
            ) from error
        raise
