"""Lets Django's logging send ADMINS one mail for each job type and hour, over all workers and functions.

Otherwise one bug would send a mail for each job. Worse, with a mail backend that enqueues its mails as jobs, each mail that fails
would send the next. The limit is kept in the outbox, since a process may end with its job: the first process that takes the hour's
idempotency key sends the mail.
"""

import logging
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import closing, suppress

from django.conf import settings
from django.utils.log import AdminEmailHandler

from .._connections.driver import Psycopg
from .._running.claim import Claim
from .._running.log import current_job

HOUR_SECONDS = 3600
# Decides which process may send this hour's mail for a job type. Each tries to enqueue a placeholder job whose idempotency key is
# the type and the hour, and only the first creates it. The placeholder is cancelled before it commits, so it never runs, but its
# key stays taken until old jobs are deleted.
TAKE_KEY = """select taken.job_id, outcome = 'CREATED', date_part('epoch', hour + interval '1 hour' - now())
                from tailcar_outbox.job, date_trunc('hour', now(), 'UTC') as hour,
                     tailcar_outbox.tailcar_try_enqueue_job(
                         'tailcar-admin-mail', '{}', job_type || to_char(hour at time zone 'UTC', ' YYYY-MM-DD HH24:MI'),
                         destination) as taken
               where job.job_id = %s"""
CANCEL = "select tailcar_outbox.tailcar_cancel_job(%s)"
# Wait only briefly for locks. The job that is logging may itself hold a lock on the outbox, and would wait for itself.
LIMIT_WAIT = "set local lock_timeout = '2s'"
# A log record may pass through several mail handlers, so whether to mail it is decided once, and stored on the record under this
# attribute.
IS_MAILED = "_tailcar_is_mailed"


class MailLimit(logging.Filter):
    def __init__(self) -> None:
        super().__init__()
        self.login: Callable[[], Mapping[str, str]] | None = None
        """A function that returns the parameters for connecting to the outbox, in which the hourly limit on mails is kept.

        It is `None` in tests, which turns the limit off, so that one test's mail does not suppress another's.
        """
        self._quiet_until: dict[str, float] = {}
        # Only one thread at a time asks the database whether it may send a mail. Jobs that fail together would otherwise each open
        # a connection.
        self._deciding = threading.RLock()

    def install(self) -> None:
        for logger in (logging.root, *logging.root.manager.loggerDict.values()):
            for handler in getattr(logger, "handlers", ()):
                if isinstance(handler, AdminEmailHandler):
                    handler.addFilter(self)

    def filter(self, record: logging.LogRecord) -> bool:
        claim = current_job.get()
        if claim and self.login and settings.ADMINS and not hasattr(record, IS_MAILED):
            with self._deciding:
                setattr(record, IS_MAILED, self._is_first(claim, self.login))
        return getattr(record, IS_MAILED, True)

    def _is_first(self, claim: Claim, login: Callable[[], Mapping[str, str]]) -> bool:
        # This uses the wall clock, since a monotonic one may stand still while Lambda has frozen the process.
        if time.time() < self._quiet_until.get(claim.job_type, 0):
            return False
        # If the outbox cannot be reached, send the mail anyway. This process then sends no other for this job type for an hour.
        is_first, seconds_left = self._take_key(claim, login) or (True, HOUR_SECONDS)
        self._quiet_until[claim.job_type] = time.time() + seconds_left
        return is_first

    def _take_key(self, claim: Claim, login: Callable[[], Mapping[str, str]]) -> tuple[bool, float] | None:
        """Returns whether this process is the first to ask for this hour's mail about the job's type, and the hour's seconds left.

        Returns `None` after an error.

        It opens a connection of its own, since the job's transaction may have failed or may still roll back.
        """
        with suppress(Exception), closing(Psycopg()._connect(login())) as db, db.transaction("read committed"):
            db.execute(LIMIT_WAIT)
            if taken := db.execute(TAKE_KEY, [claim.job_id]):
                holder, is_first, seconds_left = taken
                db.execute(CANCEL, [holder])
                return is_first, seconds_left
        return None
