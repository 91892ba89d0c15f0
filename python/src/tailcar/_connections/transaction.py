"""The transaction in which a handler's rows commit with the completion of its job.

The script `OPEN` runs before the handler, and `FINISH` after it. They share their round trips with `begin` and `commit`,
and so cannot have parameters. Together they keep a handler from committing its rows without the completion.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from uuid import UUID

from .._errors import Permanent, sqlstate
from .._libpq import IDLE, libpq
from .._running import attempt as _attempt
from .._running.claim import Claim
from .._running.failure import IDLE_FOR, is_obstacle
from .._running.handler import Isolation
from .driver import Connection

# This script runs at the start of a job's transaction. The idle timeout is long enough for a handler to wait for another service,
# but frees the transaction's locks if the process is frozen. The cursor `tailcar_guard` keeps the handler from committing: a commit
# has to run the query of each open WITH HOLD cursor, and this query always fails. The savepoint lets `_has_ended` find out whether
# this is still the same transaction.
OPEN = """set local tailcar.claim = '{token}'; set local idle_in_transaction_session_timeout = {idle_ms};
          declare tailcar_guard cursor with hold for select current_setting('a handler must not commit');
          savepoint tailcar_handler"""
# This script runs after the handler, and marks the job as done. Deferred triggers run first, while the handler's role and search
# path still apply. That role may lack the privileges for Tailcar's own statements, so the session's first role then takes over.
FINISH = """set constraints all immediate; close tailcar_guard; close all; {own_role}
            select tailcar_outbox.tailcar_finish_with('{job_id}', '{token}', {output})"""
# Hexadecimal digits need no quoting, and mean the same whatever settings the handler has left behind.
OUTPUT = "pg_catalog.convert_from(pg_catalog.decode('{}', 'hex'), 'UTF8')::pg_catalog.jsonb"
# Makes `tailcar_finish` keep waiting if another transaction has locked the job's row. Usually it soon gives up and the job is
# retried, but a job with `max_attempts=1` cannot be retried and would die.
ONLY_ATTEMPT = "set local tailcar.only_attempt = '{token}'; "
SETTING_MAX = 2**31 - 1
PROBE = "rollback to savepoint tailcar_handler"
NO_TRANSACTION, NO_SAVEPOINT, IDLE_TOO_LONG = "25P01", "3B001", "25P03"
ENDED = (
    "its handler ended the transaction, by a commit or a rollback: "
    "fix the handler, check which rows exist, then redrive or dismiss the job"
)


@contextmanager
def completing(connection: Connection, isolation: Isolation | None, claim: Claim, idle_max: timedelta) -> Iterator[None]:
    """Runs the block in a transaction that also completes the job of `claim`, or its step."""
    # Parse both values to validate them, since they are formatted into SQL text.
    job_id, token = bytes.fromhex(claim.job_id).hex(), UUID(claim.token)
    idle_ms = min(max(int(idle_max.total_seconds() * 1000), 1000), SETTING_MAX)
    was_open = False
    with connection.transaction(isolation, connection.local_settings + OPEN.format(token=token, idle_ms=idle_ms)):
        try:
            yield
            finish = ONLY_ATTEMPT + FINISH if claim.max_attempts == 1 else FINISH
            output = OUTPUT.format(stored.json.encode().hex()) if (stored := _attempt.output()) else "null"
            was_open = connection.link.raw.info.transaction_status != IDLE
            connection.finish(finish.format(job_id=job_id, token=token, output=output, own_role=connection.baseline.own_role))
        except BaseException as error:
            # A commit that fails, as after a serialization error, ends the transaction too.
            if not (was_open and connection.link.raw.info.transaction_status == IDLE) and _has_ended(connection):
                raise Permanent("TRANSACTION_ENDED", ENDED) from error
            if connection.link.is_broken() and _was_idle(error, connection.fence.longest_pause >= idle_ms / 1000):
                vars(error)[IDLE_FOR] = idle_max
            raise


def _was_idle(error: BaseException, has_paused: bool) -> bool:
    """Whether the attempt has failed because PostgreSQL has ended its idle transaction, and not because its slow call has failed.

    The server's message is lost with psycopg2, and if the handler has caught it.
    """
    has_returned = (attempt := _attempt.current()) is not None and attempt.has_returned
    return sqlstate(error) == IDLE_TOO_LONG or (has_paused and (has_returned or is_obstacle(error)))


def _has_ended(connection: Connection) -> bool:
    """Whether the handler has committed or rolled back.

    It tries to roll back to the savepoint that was set before the handler, which exists only in the job's own transaction. Unlike a
    query, that also works after a failed statement.
    """
    try:
        connection.execute(PROBE)
    except libpq().Error as error:
        return sqlstate(error) in (NO_TRANSACTION, NO_SAVEPOINT)
    return False
