"""What an exception says about its job."""

from dataclasses import dataclass
from datetime import timedelta
from types import TracebackType
from typing import Literal

from ._deadline import OutOfTime
from ._driver import libpq
from ._errors import Busy, Conflict, GroupBusy, Later, PayloadError, Permanent, causes, sqlstate

# 08: the connection. 53: the server has too little memory, disk or connections.
PASSING_CLASSES = ("08", "53")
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
TEXT_MAX = 2000
# The packages through which a handler is called.
CALLERS = ("tailcar", "asyncio", "contextlib")


@dataclass(frozen=True)
class Failure:
    """The arguments of `tailcar_fail`."""

    kind: Literal["transient", "permanent", "later", "busy", "group_busy", "blocked"]
    text: str
    wait: timedelta | None = None
    reason: str | None = None

    @classmethod
    def of(cls, error: BaseException) -> "Failure":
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
                case OutOfTime():
                    return cls("transient" if cause.is_own_fault else "blocked", text)
        return cls("blocked" if is_obstacle(error) else "transient", text)


def is_obstacle(error: BaseException) -> bool:
    """Whether it was a lock, a deadlock, a serialization failure or a missing connection, which says nothing about the job."""
    if code := sqlstate(error):
        return code in PASSING or code.startswith(PASSING_CLASSES)
    return any(isinstance(cause, libpq().OperationalError | libpq().InterfaceError) for cause in causes(error))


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


def handlers_frames(error: BaseException) -> TracebackType | None:
    """The traceback from the handler on, or all of it if the error is Tailcar's own."""
    frames = error.__traceback__
    while frames and frames.tb_frame.f_globals.get("__name__", "").partition(".")[0] in CALLERS:
        frames = frames.tb_next
    return frames or error.__traceback__


def _storable(text: str) -> str:
    """Otherwise a claim would stay open because its error could not be stored."""
    return text[:TEXT_MAX].replace("\0", "").encode(errors="backslashreplace").decode()
