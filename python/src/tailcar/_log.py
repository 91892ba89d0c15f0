"""What the logger `tailcar` is told about a job that did not simply succeed."""

import logging
from types import TracebackType
from typing import Any

from ._claim import Claim
from ._failure import Failure, explain
from ._handler import Handler

log = logging.getLogger("tailcar")

# The packages through which a handler is called.
CALLERS = ("tailcar", "asyncio", "contextlib")


def enable() -> None:
    """By default `dictConfig`, and so Django's LOGGING, disables each logger that exists and that it does not name."""
    log.disabled = False


def failed(claim: Claim, failure: Failure, error: BaseException) -> None:
    if failure.kind == "transient":
        # After the last attempt, the record of the job's death has the traceback.
        shown = error if claim.attempt < claim.max_attempts else None
        _log(logging.WARNING, claim, " (attempt %s of %s): %s", claim.attempt, claim.max_attempts, failure.text, error=shown)
    elif failure.kind == "permanent":
        _log(logging.WARNING, claim, " (permanent: %s): %s", failure.reason, failure.text)
    else:
        _log(logging.INFO, claim, " (%s): %s", "snoozed" if failure.kind == "later" else failure.kind, failure.text)


def dead(claim: Claim, error: BaseException, handler: Handler) -> None:
    _log(logging.ERROR, claim, " is dead", error=error, report_to=handler)


def found_dead(claim: Claim, handler: Handler | None) -> None:
    level = logging.INFO if claim.dead_reason == "STALE" else logging.ERROR
    _log(level, claim, " is dead: %s", ": ".join(filter(None, (claim.dead_reason, claim.last_error))), report_to=handler)


def lost(claim: Claim) -> None:
    _log(logging.WARNING, claim, ": the claim was lost; nothing was written. The job was cancelled, or its lease has ended")


def callback_failed(claim: Claim, error: BaseException) -> None:
    _log(logging.ERROR, claim, " is done, but an on_commit callback failed and is not retried: %s", explain(error), error=error)


def failed_after_return(claim: Claim, error: BaseException) -> None:
    _log(logging.WARNING, claim, " had returned, so this changes nothing: %s", explain(error), error=error)


def hook_failed(claim: Claim, error: BaseException) -> None:
    _log(logging.ERROR, claim, ": the hook around it failed, which changes nothing: %s", explain(error), error=error)


def _log(
    level: int, claim: Claim, text: str, *arguments: object, error: BaseException | None = None, report_to: Handler | None = None
) -> None:
    # A handler may have configured logging.
    enable()
    fields = {"job.id": claim.job_id, "job.type": claim.job_type, "job.attempt": claim.attempt}
    exception = None if error is None else (type(error), error, _handlers_frames(error))
    text, arguments = f"%s job %s{text}", (claim.job_type, claim.job_id, *arguments)
    log.log(level, text, *arguments, exc_info=exception, extra=fields)
    if report_to:
        try:
            report_to.report_death(log.makeRecord(log.name, level, __file__, 0, text, arguments, exception, extra=fields))
        except Exception as of_report:
            _log(logging.WARNING, claim, ": its death was not reported: %s", explain(of_report))


def _handlers_frames(error: BaseException) -> TracebackType | None:
    """The traceback from the handler on, or all of it if the error is Tailcar's own."""
    frames = error.__traceback__
    while frames and _package(frames.tb_frame.f_globals) in CALLERS:
        frames = frames.tb_next
    return frames or error.__traceback__


def _package(module: dict[str, Any]) -> str:
    # The name of a worker's own module is `__main__`.
    return str(module.get("__package__") or module.get("__name__")).partition(".")[0]
