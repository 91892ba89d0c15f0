"""The output of a process that the command `tailcar` has started, whose lines appear among the command's own."""

import io
import json
import logging
import sys
import threading
from datetime import datetime, timezone
from traceback import format_exception
from typing import Any

from ._libraries import QuietLibraries
from ._log import current_job, fields_of
from ._one_line import one_line

# The command's names for the levels.
LEVELS = {"WARNING": "WARN", "CRITICAL": "ERROR"}
JOB_FIELDS = ("job.id", "job.type", "job.attempt")


def start(app: str, *, as_json: bool = False) -> None:
    """Leaves logging as it is if the root logger has a handler."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        # A kill would lose what is buffered.
        sys.stdout.reconfigure(line_buffering=True)
    handler = logging.StreamHandler()
    handler.setFormatter(JsonFormatter() if as_json else UtcFormatter("%(asctime)s %(levelname)5s %(message)s"))
    handler.addFilter(_needs_printing)
    handler.addFilter(QuietLibraries(app))
    logging.basicConfig(level=logging.INFO, handlers=[handler])


class UtcFormatter(logging.Formatter):
    """Writes times as the command does, whichever zone the machine or Django has set."""

    def formatTime(self, record: logging.LogRecord, datefmt: str | None = None) -> str:
        return datetime.fromtimestamp(record.created, timezone.utc).strftime(datefmt or "%Y-%m-%dT%H:%M:%S.%fZ")

    def formatMessage(self, record: logging.LogRecord) -> str:
        """The lines of jobs that run in threads are mixed, so each names its job. Tailcar's own do that already."""
        claim, line = current_job.get(), super().formatMessage(record)
        is_mixed = record.thread != threading.main_thread().ident and not hasattr(record, "job.id")
        return f"{line} job.id={claim.job_id}" if claim and is_mixed else line

    def formatException(self, ei: Any) -> str:
        """Python's traceback, with each exception's message on one line."""
        lines = []
        for part in format_exception(*ei):
            # Frames and the members of a group are indented, and a blank line begins the words between two exceptions.
            is_message = not part.startswith((" ", "\n"))
            text = part.removesuffix("\n")
            lines += [text] if is_message else text.split("\n")
        return "\n".join(map(one_line, lines))


class JsonFormatter(UtcFormatter):
    """One object on each line, with the command's names for the fields that both have."""

    def format(self, record: logging.LogRecord) -> str:
        fields: dict[str, object] = {
            "timestamp": self.formatTime(record),
            "level": LEVELS.get(record.levelname, record.levelname),
            "message": record.getMessage(),
            "logger": record.name,
        }
        if claim := current_job.get():
            fields |= fields_of(claim)
        fields |= {name: getattr(record, name) for name in JOB_FIELDS if hasattr(record, name)}
        if record.exc_info:
            fields["exception"] = self.formatException(record.exc_info)
        return json.dumps(fields, default=str)


def _needs_printing(record: logging.LogRecord) -> bool:
    """A logger with its own handlers keeps its records, except for the warnings and errors that none of them prints.

    Django's logger always has two handlers, and without DEBUG neither prints.
    """
    logger, others = logging.getLogger(record.name), []
    while logger.parent:
        others += [handler for handler in logger.handlers if not isinstance(handler, logging.NullHandler)]
        logger = logger.parent
    return not others or (record.levelno >= logging.WARNING and not any(_prints(handler, record) for handler in others))


def _prints(handler: logging.Handler, record: logging.LogRecord) -> bool:
    is_console = getattr(handler, "stream", None) in (sys.stdout, sys.stderr)
    return is_console and record.levelno >= handler.level and bool(handler.filter(record))
