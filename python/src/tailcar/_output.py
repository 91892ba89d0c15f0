"""The output of a process that the command `tailcar` has started, whose lines appear among the command's own."""

import io
import logging
import sys
from datetime import datetime, timezone

from ._libraries import QuietLibraries


def start(app: str) -> None:
    """Leaves logging as it is if the root logger has a handler."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        # A kill would lose what is buffered.
        sys.stdout.reconfigure(line_buffering=True)
    handler = logging.StreamHandler()
    handler.setFormatter(UtcFormatter("%(asctime)s %(levelname)5s %(message)s"))
    handler.addFilter(_has_no_other_handler)
    handler.addFilter(QuietLibraries(app))
    logging.basicConfig(level=logging.INFO, handlers=[handler])


class UtcFormatter(logging.Formatter):
    """Writes times as the command does, whichever zone the machine or Django has set."""

    def formatTime(self, record: logging.LogRecord, datefmt: str | None = None) -> str:
        return datetime.fromtimestamp(record.created, timezone.utc).strftime(datefmt or "%Y-%m-%dT%H:%M:%S.%fZ")


def _has_no_other_handler(record: logging.LogRecord) -> bool:
    """The lines of a logger with its own handler, such as Django's, would otherwise appear twice."""
    logger = logging.getLogger(record.name)
    while logger.parent:
        if any(not isinstance(handler, logging.NullHandler) for handler in logger.handlers):
            return False
        logger = logger.parent
    return True
