"""Keeps Django from logging each failed attempt of a task as an error, and from mailing it to ADMINS.

Tailcar retries tasks, so only a task's death deserves an error and a mail.
"""

import logging
from collections.abc import Iterator
from contextlib import contextmanager

from django.utils.log import AdminEmailHandler

from .framework import PACKAGE, Framework
from .signals import handlers_of


@contextmanager
def without_error_log(framework: Framework) -> Iterator[None]:
    """Drops the error that the framework logs for a failed task when it receives `task_finished`.

    Tailcar logs the failure itself.
    """

    def is_kept(record: logging.LogRecord) -> bool:
        return record.levelno < logging.ERROR or record.funcName != "log_task_finished"

    logger = logging.getLogger(framework.name)
    logger.addFilter(is_kept)
    try:
        yield
    finally:
        logger.removeFilter(is_kept)


def mail_admins(record: logging.LogRecord) -> None:
    """Mails `record` through the handlers that LOGGING has for the errors of tasks, unless its own logger has mailed it already."""
    if not _mail_handlers(record.name):
        for handler in _mail_handlers(PACKAGE) or _mail_handlers("django.tasks"):
            if record.levelno >= handler.level:
                handler.handle(record)


def _mail_handlers(name: str) -> list[AdminEmailHandler]:
    return [handler for handler in handlers_of(logging.getLogger(name)) if isinstance(handler, AdminEmailHandler)]
