"""Classifies a handler's exception for `tailcar_fail`, which decides whether its job is retried, waits or dies.

Errors of the database get special care, since a lock timeout or an outage is not the job's fault
and should not use up its attempts. The code calls such an error an *obstacle*, and the failure that it causes `blocked`.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import timedelta
from typing import Literal

from .._errors import (
    REFUSED,
    Blocked,
    Busy,
    Conflict,
    GroupBusy,
    InvalidSchedule,
    Later,
    PayloadError,
    Permanent,
    Retry,
    Unrunnable,
    causes,
    sqlstate,
)
from .._frames import HEADING, LINE_MAX, last_frames
from .._libpq import libpq
from .._masking import mask
from .deadline import CutOff, Stopped

# These SQLSTATE classes are transient. 08 is a connection error, and 53 a lack of memory, disk or connections on the server.
TRANSIENT_CLASSES = ("08", "53")
# These SQLSTATE classes mean a wrong configuration, so they are not transient even if a pooler reports them. 3D is an unknown
# database, and 42 includes missing permissions.
MISCONFIGURATION_CLASSES = ("3D", "42")
# A serialization failure, a deadlock, and a lock that was not available in time.
CONTENTION_CODES = {"40001", "40P01", "55P03"}
# These SQLSTATEs are transient, although other codes of their classes are not.
TRANSIENT_CODES = CONTENTION_CODES | {
    "25006",  # read only: after a failover we are still on the old writer
    "57P01",  # the server shuts down
    "57P02",  # the server crashed
    "57P03",  # the server is not up yet
    "57P05",  # idle for too long
    "28000",  # the login is refused, as while credentials are being rotated
    "28P01",  # the password is wrong, as while it is being rotated
    "58030",  # the server's disk fails
}
# If the outbox refuses a job or an event that a handler writes, a retry cannot help. The error's constraint then names the reason
# with which the handler's job dies.
REFUSAL = re.compile(r"tailcar_(bad_payload|job_conflict|bad_event)")
# The most characters of an error that are stored with a job.
TEXT_MAX = 2000
# This attribute is set on an error that an ORM raised because it lost its connection to the outbox's database, or could not open
# one.
OUTBOX_LOST = "_tailcar_outbox_lost"
# This attribute is set on an error that the end of an idle transaction has caused. Its value is that transaction's limit.
IDLE_FOR = "_tailcar_idle_for"
IDLE_REMEDY = (
    "PostgreSQL aborts a job's transaction after it is idle for {:g} s: give the handler a longer `timeout`, which extends this "
    "limit, or move its slow calls into a job without a transaction"
)
# This attribute is set on the error of a Django task that has not asked for retries. Its job dies with the reason `TASK_FAILED`.
NOT_RETRIED, TASK_FAILED = "_tailcar_not_retried", "TASK_FAILED"
# This attribute is set on the error of any Django task. The stored traceback then ends with `CLASS_LINE` and the path of the
# error's class, which Django's `TaskResult.errors` needs.
OF_TASK, CLASS_LINE = "_tailcar_of_task", "\n  raised "


@dataclass(frozen=True)
class Failure:
    """How an attempt has failed, in the form of the arguments of the SQL function `tailcar_fail`."""

    kind: Literal["transient", "permanent", "later", "busy", "group_busy", "blocked", "unrunnable"]
    text: str
    wait: timedelta | None = None
    reason: str | None = None

    @classmethod
    def of(cls, error: BaseException, is_outbox_lost: Callable[[], bool]) -> "Failure":
        """Classifies `error`.

        The failure is transient unless `error`, or an error that it was raised from, calls for another kind. If several of them do,
        the outermost error decides.
        """
        failure = cls._by_cause(error, is_outbox_lost)
        if failure.kind in ("transient", "blocked") and (limit := getattr(error, IDLE_FOR, None)):
            text = f"{failure.text.rstrip()} ({IDLE_REMEDY.format(limit.total_seconds())})"
            return replace(failure, kind="transient", text=text, reason="IDLE_TRANSACTION")
        return failure

    @classmethod
    def _by_cause(cls, error: BaseException, is_outbox_lost: Callable[[], bool]) -> "Failure":
        text = explain(error)
        is_final = any(hasattr(cause, NOT_RETRIED) for cause in causes(error))
        for cause in causes(error):
            match cause:
                case Permanent():
                    return cls("permanent", text, reason=_storable(str(cause.reason)))
                case Retry():
                    return cls("transient", text, cause.after)
                case Unrunnable():
                    return cls("unrunnable", text, reason="BAD_PAYLOAD")
                case Later():
                    return cls("later", text, cause.after)
                case Busy():
                    return cls("busy", text, cause.after)
                case GroupBusy():
                    return cls("group_busy", text, cause.after)
                case PayloadError() | InvalidSchedule():
                    return cls("permanent", text, reason="BAD_PAYLOAD")
                case Conflict():
                    return cls("permanent", text, reason="JOB_CONFLICT")
                case CutOff() if not cause.is_own_fault:
                    return cls("blocked", text, reason="DEADLINE")
                case Stopped(is_own_fault=True) if is_final:
                    break
                case Stopped():
                    return cls("transient", text) if cause.is_own_fault else cls("blocked", text, reason="SHUTDOWN")
                case Blocked():
                    return cls("blocked", text)
                case _ if reason := _refusal(cause):
                    return cls("permanent", text, reason=reason)
        if is_final:
            return cls("permanent", text, reason=TASK_FAILED)
        # A lost connection costs the job no attempt only if it was a connection to the outbox's database. Any other database is
        # just another service that the handler calls, and its outage is an ordinary transient failure.
        if is_obstacle(error) and (_spares_connection(error) or has_lost_outbox(error) or is_outbox_lost()):
            return cls("blocked", text, reason="LOCK" if sqlstate(error) in CONTENTION_CODES else "CONNECTION")
        return cls("transient", text)

    def with_frames(self, error: BaseException) -> str:
        """Returns the error's text for storing, followed by its traceback. A job that only has to wait gets no traceback."""
        frames = _storable(last_frames(error)) if self.kind in ("transient", "permanent") or self.reason == "SHUTDOWN" else ""
        if (of_task := next((cause for cause in causes(error) if hasattr(cause, OF_TASK)), None)) is not None:
            path = _storable(f"{type(of_task).__module__}.{type(of_task).__qualname__}")[:LINE_MAX]
            frames += f"{'' if frames else HEADING}{CLASS_LINE}{path}" if self.kind in ("transient", "permanent") else ""
        return self.text[: TEXT_MAX - len(frames)] + frames


def is_obstacle(error: BaseException) -> bool:
    """Whether `error` is a transient error of a database, such as a lock timeout, a deadlock or a lost connection.

    Such an error says nothing about whether the job itself can succeed.
    """
    if code := sqlstate(error):
        is_turned_away = any(map(_is_from_pooler, causes(error))) and not code.startswith(MISCONFIGURATION_CLASSES)
        return code in TRANSIENT_CODES or code.startswith(TRANSIENT_CLASSES) or is_turned_away
    return any(isinstance(cause, libpq().OperationalError | libpq().InterfaceError) for cause in causes(error))


def has_lost_outbox(error: BaseException) -> bool:
    return any(hasattr(cause, OUTBOX_LOST) for cause in causes(error))


def explain(error: BaseException) -> str:
    """Returns the messages of `error` and of its causes as one text that PostgreSQL can store, with quoted values masked."""
    text = ""
    for cause in causes(error):
        try:
            message = str(cause)
        except Exception:
            message = ""
        is_ours = type(cause).__module__.startswith("tailcar.")
        # Skip a message that the text has already, since an ORM's error quotes the driver's error that caused it.
        if not message or message not in text:
            text += ": " + (message if is_ours and message else f"{type(cause).__name__}: {message}".removesuffix(": "))
    return _storable(mask(text.removeprefix(": ")))


def _refusal(error: BaseException) -> str | None:
    """Returns the reason for which the job must die, if `error` says that an event or job from its handler was refused."""
    if reason := getattr(error, REFUSED, None):
        return str(reason)
    refusal = REFUSAL.fullmatch(_diagnostic(error, "constraint_name", "constraint_name"))
    return refusal[1].upper() if refusal else None


def _is_from_pooler(error: BaseException) -> bool:
    """Whether a connection pooler, and not PostgreSQL, has sent this fatal error.

    Poolers agree on neither messages nor codes. But only PostgreSQL itself names the source file in which an error was raised.
    """
    return _diagnostic(error, "severity", "severity") == "FATAL" and not _diagnostic(error, "source_file", "server_source_filename")


def _spares_connection(error: BaseException) -> bool:
    """Whether the server reported the error with the severity ERROR, which fails the statement but keeps the connection."""
    return any(_diagnostic(cause, "severity_nonlocalized", "severity_en") == "ERROR" for cause in causes(error))


def _diagnostic(error: BaseException, in_psycopg: str, in_asyncpg: str) -> str:
    """Returns one field of the server's error message, which psycopg and asyncpg name differently, or else an empty string."""
    value = getattr(error.diag, in_psycopg, None) if hasattr(error, "diag") else getattr(error, in_asyncpg, None)
    return value if isinstance(value, str) else ""


def _storable(text: str) -> str:
    """Shortens `text`, and removes what PostgreSQL would refuse.

    Otherwise the failure could not be stored, and the job would stay claimed.
    """
    return text[:TEXT_MAX].replace("\0", "").encode(errors="backslashreplace").decode()[:TEXT_MAX]
