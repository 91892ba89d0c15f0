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
class Seen:
    error: BaseException | None = None
    """The attempt's error, which is raised inside the hook when the hook exits."""


@contextmanager
def around(hook: Hook | None, claim: Claim) -> Iterator[Seen]:
    """Enters the hook, and exits it with the error that the caller has put into `Seen`.

    The caller must record the job's outcome within the block. A hook that hangs or crashes at its exit is then too late to change
    it.
    """
    seen, entered = Seen(), ExitStack()
    if hook:
        with _logging_errors(claim, seen):
            entered.enter_context(hook(claim.untyped_job()))
    try:
        yield seen
    finally:
        with _logging_errors(claim, seen), entered:
            if seen.error is not None:
                raise seen.error


@contextmanager
def _logging_errors(claim: Claim, seen: Seen) -> Iterator[None]:
    try:
        yield
    except BaseException as error:
        if error is not seen.error:
            _log.hook_failed(claim, error)
