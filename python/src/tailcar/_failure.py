"""What an exception says about its job."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta
from typing import Literal

from ._deadline import Stopped
from ._errors import Blocked, Busy, Conflict, GroupBusy, Later, PayloadError, Permanent, causes, sqlstate
from ._events import UNSENDABLE
from ._frames import last_frames
from ._libpq import libpq

# 08: the connection. 53: the server has too little memory, disk or connections.
PASSING_CLASSES = ("08", "53")
# 3D: the database's name. 42: a permission.
MISTAKEN_CLASSES = ("3D", "42")
PASSING = {
    "25006",  # read only: after a failover we are still on the old writer
    "40001",  # serialization failure
    "40P01",  # deadlock
    "55P03",  # lock not available in time
    "57P01",  # the server shuts down
    "57P02",  # the server crashed
    "57P03",  # the server is not up yet
    "57P05",  # idle for too long
    "28000",  # the login is refused, as while a password changes
    "28P01",  # the same
    "58030",  # the server's disk fails
}
# The dead reasons for what the outbox's functions refuse, by the function's name and the SQLSTATE.
REFUSALS = {
    r"\btailcar_publish\(": {"23505": "BAD_EVENT", "22023": "BAD_EVENT"},
    r"\btailcar_(enqueue|try_enqueue|write_)": {"23505": "JOB_CONFLICT", "22023": "BAD_PAYLOAD"},
}
TEXT_MAX = 2000
# An attribute of an error that an ORM has raised because it lost its connection to the outbox's database, or got none.
OUTBOX_LOST = "_tailcar_outbox_lost"


@dataclass(frozen=True)
class Failure:
    """The arguments of `tailcar_fail`."""

    kind: Literal["transient", "permanent", "later", "busy", "group_busy", "blocked"]
    text: str
    wait: timedelta | None = None
    reason: str | None = None

    @classmethod
    def of(cls, error: BaseException, is_outbox_lost: Callable[[], bool]) -> "Failure":
        """Transient, unless the error or one that it was raised from says otherwise. The outermost decides."""
        text = explain(error)
        for cause in causes(error):
            match cause:
                case Permanent():
                    return cls("permanent", text, reason=_storable(str(cause.reason)))
                case Later():
                    return cls("later", text, cause.after)
                case Busy():
                    return cls("busy", text, cause.after)
                case GroupBusy():
                    return cls("group_busy", text, cause.after)
                case PayloadError():
                    return cls("permanent", text, reason="BAD_PAYLOAD")
                case Conflict():
                    return cls("permanent", text, reason="JOB_CONFLICT")
                case Stopped():
                    return cls("transient" if cause.is_own_fault else "blocked", text)
                case Blocked():
                    return cls("blocked", text)
                case _ if reason := _refusal(cause):
                    return cls("permanent", text, reason=reason)
        # A connection that has failed may be one to another database, which is a service like any other.
        is_blocked = is_obstacle(error) and (_spares_connection(error) or has_lost_outbox(error) or is_outbox_lost())
        return cls("blocked" if is_blocked else "transient", text)

    def with_frames(self, error: BaseException) -> str:
        """The text to store. A job that only has to wait has not failed, and gets no frames."""
        frames = _storable(last_frames(error)) if self.kind in ("transient", "permanent") else ""
        return self.text[: TEXT_MAX - len(frames)] + frames


def is_obstacle(error: BaseException) -> bool:
    """Whether it was a lock, a deadlock, a serialization failure or a missing connection, which says nothing about the job."""
    if code := sqlstate(error):
        is_turned_away = any(map(_is_from_pooler, causes(error))) and not code.startswith(MISTAKEN_CLASSES)
        return code in PASSING or code.startswith(PASSING_CLASSES) or is_turned_away
    return any(isinstance(cause, libpq().OperationalError | libpq().InterfaceError) for cause in causes(error))


def has_lost_outbox(error: BaseException) -> bool:
    return any(hasattr(cause, OUTBOX_LOST) for cause in causes(error))


def explain(error: BaseException) -> str:
    """The error with its causes."""
    text = ""
    for cause in causes(error):
        try:
            message = str(cause)
        except Exception:
            message = ""
        is_ours = type(cause).__module__.startswith("tailcar.")
        # An ORM's error quotes its driver's.
        if not message or message not in text:
            text += ": " + (message if is_ours and message else f"{type(cause).__name__}: {message}".removesuffix(": "))
    return _storable(text.removeprefix(": "))


def _refusal(error: BaseException) -> str | None:
    if hasattr(error, UNSENDABLE):
        return "BAD_EVENT"
    raised_in = _diagnostic(error, "context", "context").partition("\n")[0]
    return next((reasons.get(sqlstate(error) or "") for name, reasons in REFUSALS.items() if re.search(name, raised_in)), None)


def _is_from_pooler(error: BaseException) -> bool:
    """Poolers agree on neither words nor codes. But only PostgreSQL itself names the source file of an error."""
    return _diagnostic(error, "severity", "severity") == "FATAL" and not _diagnostic(error, "source_file", "server_source_filename")


def _spares_connection(error: BaseException) -> bool:
    return any(_diagnostic(cause, "severity_nonlocalized", "severity_en") == "ERROR" for cause in causes(error))


def _diagnostic(error: BaseException, in_psycopg: str, in_asyncpg: str) -> str:
    """A field of the server's message."""
    value = getattr(error.diag, in_psycopg, None) if hasattr(error, "diag") else getattr(error, in_asyncpg, None)
    return value if isinstance(value, str) else ""


def _storable(text: str) -> str:
    """Otherwise a claim would stay open because its error could not be stored."""
    return text[:TEXT_MAX].replace("\0", "").encode(errors="backslashreplace").decode()[:TEXT_MAX]
