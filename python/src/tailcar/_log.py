"""What the logger `tailcar` is told about a job that did not simply succeed."""

import logging
from types import TracebackType

from ._claim import Claim
from ._failure import Failure, explain

log = logging.getLogger("tailcar")

# The packages through which a handler is called.
CALLERS = ("tailcar", "asyncio", "contextlib")


def enable() -> None:
    """By default `dictConfig`, and so Django's LOGGING, disables each logger that exists and that it does not name."""
    log.disabled = False


def failed(claim: Claim, failure: Failure, error: BaseException) -> None:
    if failure.kind == "transient":
        _log(logging.WARNING, claim, " (attempt %s of %s): %s", claim.attempt, claim.max_attempts, failure.text, error=error)
    elif failure.kind == "permanent":
        _log(logging.WARNING, claim, " (permanent: %s): %s", failure.reason, failure.text)
    else:
        _log(logging.INFO, claim, " (%s): %s", "snoozed" if failure.kind == "later" else failure.kind, failure.text)


def dead(claim: Claim, error: BaseException) -> None:
    _log(logging.ERROR, claim, " is dead", error=error)


def found_dead(claim: Claim) -> None:
    level = logging.INFO if claim.dead_reason == "STALE" else logging.ERROR
    _log(level, claim, " is dead: %s", ": ".join(filter(None, (claim.dead_reason, claim.last_error))))


def lost(claim: Claim) -> None:
    _log(logging.WARNING, claim, ": the claim was lost; nothing was written. The job was cancelled, or its lease has ended")


def callback_failed(claim: Claim, error: BaseException) -> None:
    _log(logging.ERROR, claim, " is done, but an on_commit callback failed and is not retried: %s", explain(error), error=error)


def failed_after_return(claim: Claim, error: BaseException) -> None:
    _log(logging.WARNING, claim, " had returned, so this changes nothing: %s", explain(error), error=error)


def hook_failed(claim: Claim, error: BaseException) -> None:
    _log(logging.ERROR, claim, ": the hook around it failed, which changes nothing: %s", explain(error), error=error)


def _log(level: int, claim: Claim, text: str, *arguments: object, error: BaseException | None = None) -> None:
    # A handler may have configured logging.
    enable()
    fields = {"job.id": claim.job_id, "job.type": claim.job_type, "job.attempt": claim.attempt}
    exception = None if error is None else (type(error), error, _handlers_frames(error))
    log.log(level, f"%s job %s{text}", claim.job_type, claim.job_id, *arguments, exc_info=exception, extra=fields)


def _handlers_frames(error: BaseException) -> TracebackType | None:
    """The traceback from the handler on, or all of it if the error is Tailcar's own."""
    frames = error.__traceback__
    while frames and frames.tb_frame.f_globals.get("__name__", "").partition(".")[0] in CALLERS:
        frames = frames.tb_next
    return frames or error.__traceback__
