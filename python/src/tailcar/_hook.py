"""Runs the user's hook (`Pipeline.around`) around an attempt. Nothing that the hook raises or swallows affects the job."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass
from typing import Any

from . import _log
from ._claim import Claim
from ._handler import Job

Hook = Callable[[Job[dict[str, Any]]], AbstractContextManager[object]]


@dataclass
class AttemptResult:
    error: BaseException | None = None
    """The attempt's error, which is raised inside the hook when the hook exits."""


@contextmanager
def around(hook: Hook | None, claim: Claim) -> Iterator[AttemptResult]:
    """Enters the hook, and exits it with the error that the caller has put into `AttemptResult`.

    The caller must record the job's outcome within the block. A hook that hangs or crashes at its exit is then too late to change
    it.
    """
    result, entered = AttemptResult(), ExitStack()
    if hook:
        with _logging_errors(claim, result):
            entered.enter_context(hook(claim.untyped_job()))
    try:
        yield result
    finally:
        with _logging_errors(claim, result), entered:
            if result.error is not None:
                raise result.error


@contextmanager
def _logging_errors(claim: Claim, result: AttemptResult) -> Iterator[None]:
    try:
        yield
    except BaseException as error:
        if error is not result.error:
            _log.hook_failed(claim, error)
