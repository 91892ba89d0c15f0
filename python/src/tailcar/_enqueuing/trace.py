"""Carries the caller's trace header into the jobs that it enqueues, so that a handler can continue the trace."""

import logging
from collections.abc import Callable
from dataclasses import dataclass

log = logging.getLogger("tailcar")


@dataclass
class _Source:
    header: Callable[[], str | None] | None = None


_source = _Source()


def trace_with(header: Callable[[], str | None] | None) -> None:
    """Stores the result of `header()`, such as a `traceparent`, as the `trace_header` of each job and event of this process."""
    if not (header is None or callable(header)):
        raise TypeError(f"trace_with expects a function that returns the header, not {header!r}")
    _source.header = header


def current() -> str | None:
    """Returns the current trace header, if there is one. Errors are only logged, since a job matters more than its trace."""
    try:
        header = _source.header() if _source.header else None
        if not (header is None or (isinstance(header, str) and header.isprintable())):
            raise TypeError(f"the header must be a single-line string or None, not {header!r}")
    except Exception:
        log.exception("enqueuing the job without its trace header")
        return None
    return header or None
