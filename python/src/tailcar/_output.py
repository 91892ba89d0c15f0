"""Formats the log of a process that the command `tailcar` has started, to match that command's own log."""

import io
import json
import logging
import sys
import threading
from datetime import datetime, timezone
from traceback import format_exception
from typing import Any

from ._libraries import QuietLibraries
from ._one_line import one_line
from ._running.log import current_job, fields_of

# Maps Python's names for log levels to those of the `tailcar` command, whose Rust code writes to the same log.
LEVELS = {"WARNING": "WARN", "CRITICAL": "ERROR"}
JOB_FIELDS = ("job.id", "job.type", "job.attempt")


def start(app: str, *, as_json: bool = False) -> None:
    """Sends log records to standard error, unless the service has already given the root logger a handler."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        # Flush standard output after each line, or what a handler has printed would be lost if the process is killed.
        sys.stdout.reconfigure(line_buffering=True)
    handler = logging.StreamHandler()
    handler.setFormatter(JsonFormatter() if as_json else UtcFormatter("%(asctime)s %(levelname)5s %(message)s"))
    handler.addFilter(_needs_printing)
    handler.addFilter(QuietLibraries(app))
    logging.basicConfig(level=logging.INFO, handlers=[handler])


class UtcFormatter(logging.Formatter):
    """Writes times in UTC like the `tailcar` command, whichever zone the machine or Django has set."""

    def formatTime(self, record: logging.LogRecord, datefmt: str | None = None) -> str:
        return datetime.fromtimestamp(record.created, timezone.utc).strftime(datefmt or "%Y-%m-%dT%H:%M:%S.%fZ")

    def formatMessage(self, record: logging.LogRecord) -> str:
        """Appends the job's id to a line that a job has logged outside the main thread.

        Several jobs may run in threads at once, and their lines could not be told apart otherwise.

        Tailcar's own records name their job already.
        """
        claim, line = current_job.get(), super().formatMessage(record)
        is_mixed = record.thread != threading.main_thread().ident and not hasattr(record, "job.id")
        return f"{line} job.id={claim.job_id}" if claim and is_mixed else line

    def formatException(self, ei: Any) -> str:
        """Returns Python's usual traceback, with each exception's message escaped so that it stays on one line."""
        lines = []
        for part in format_exception(*ei):
            # Tell an exception's message from the other parts by its first character. Frames and the members of an exception group
            # are indented, and the sentence between two chained exceptions begins with a blank line.
            is_message = not part.startswith((" ", "\n"))
            text = part.removesuffix("\n")
            lines += [text] if is_message else text.split("\n")
        return "\n".join(map(one_line, lines))


class JsonFormatter(UtcFormatter):
    """Writes each record as one line of JSON, with the same field names as the log of the `tailcar` command."""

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
    """Whether Tailcar's root handler should print `record`.

    If the record's logger has handlers of its own, the record is left to them, unless it is a warning or an error that none of them
    prints. Without that rule Django's errors would not be printed: its logger always has two handlers, and without DEBUG neither
    prints.
    """
    logger, others = logging.getLogger(record.name), []
    while logger.parent:
        others += [handler for handler in logger.handlers if not isinstance(handler, logging.NullHandler)]
        logger = logger.parent
    return not others or (record.levelno >= logging.WARNING and not any(_prints(handler, record) for handler in others))


def _prints(handler: logging.Handler, record: logging.LogRecord) -> bool:
    is_console = getattr(handler, "stream", None) in (sys.stdout, sys.stderr)
    return is_console and record.levelno >= handler.level and bool(handler.filter(record))
