"""Tells whether anybody would notice a signal of Django's. Sending one for nobody is a large part of a short task's cost."""

import logging
from collections.abc import Iterator
from functools import cache
from typing import Any
from weakref import ref

from django.utils.log import RequireDebugTrue

# The receivers in these packages only log, or do what a session needs just once.
KNOWN = ("django.", "django_tasks.", "tailcar.")


def has_receivers(signal: Any) -> bool:
    """Whether the service or one of its libraries receives `signal`."""
    receivers = (each() if isinstance(each, ref) else each for _, each, *_ in signal.receivers)
    return any(each is not None and not _module_of(each).startswith(KNOWN) for each in receivers)


def shows_info(name: str) -> bool:
    """Whether a handler might accept a record at INFO from the logger `name`. It calls none of the service's filters."""
    logger = logging.getLogger(name)
    return logger.isEnabledFor(logging.INFO) and any(
        not any(_drops_info(each, name) for each in handler.filters)
        for handler in handlers_of(logger)
        if handler.level <= logging.INFO and not isinstance(handler, logging.NullHandler)
    )


def handlers_of(logger: logging.Logger | None) -> Iterator[logging.Handler]:
    while logger:
        yield from logger.handlers
        logger = logger.parent if logger.propagate else None


def _drops_info(rule: Any, name: str) -> bool:
    is_known = isinstance(rule, RequireDebugTrue) or _module_of(rule).startswith("tailcar.")
    return is_known and not getattr(rule, "filter", rule)(_info_record(name))


@cache
def _info_record(name: str) -> logging.LogRecord:
    return logging.LogRecord(name, logging.INFO, "", 0, "", None, None)


def _module_of(thing: object) -> str:
    return str(getattr(thing, "__module__", ""))
