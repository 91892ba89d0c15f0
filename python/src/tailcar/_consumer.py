"""One message: claims its job, runs the handler, and finishes or fails the job, with the three functions of the protocol."""

import asyncio
import inspect
import logging
import os
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime, timezone
from functools import cached_property
from typing import Any, Literal, NamedTuple
from uuid import UUID

from ._database import Database
from ._deadline import Deadline, OutOfTime
from ._driver import Connection, libpq
from ._errors import Permanent, sqlstate
from ._failure import Failure, handlers_frames
from ._pipeline import Handler, Job, Pipeline

log = logging.getLogger("tailcar")

CLAIM = """select action, job_id, token::text, job_type, payload::text, key, attempt, max_attempts, deferrals,
                  date_part('epoch', enqueued_at)
             from tailcar_outbox.tailcar_claim(%s, %s, %s::interval, %s::text[])"""
FAIL = "select action, state from tailcar_outbox.tailcar_fail(%s, %s::uuid, %s, %s, %s::interval, %s)"
FINISH_ALONE = "select tailcar_outbox.tailcar_finish(%s, set_config('tailcar.claim', %s, true)::uuid)"
# Each script is one round trip, and so can have no parameters.
# A handler may wait for another service within its transaction. If it is frozen, its locks last no longer than its claim.
# A commit has to read the cursor, which fails: while that is open, no handler can commit its rows without the completion.
OPEN = """set local tailcar.claim = '{token}'; set local idle_in_transaction_session_timeout = {lease_ms};
          select set_config('tailcar.role', current_setting('role'), true),
                 set_config('tailcar.path', current_setting('search_path'), true);
          declare tailcar_guard cursor with hold for select current_setting('a handler must not commit');
          savepoint tailcar_handler"""
# Deferred triggers run first, while the handler's role and search path hold. Those are restored even if it left out LOCAL.
FINISH = """set constraints all immediate;
            close tailcar_guard;
            select pg_catalog.set_config('role', pg_catalog.current_setting('tailcar.role'), false),
                   pg_catalog.set_config('search_path', pg_catalog.current_setting('tailcar.path'), false);
            select tailcar_outbox.tailcar_finish('{job_id}', '{token}')"""
PROBE = "rollback to savepoint tailcar_handler"
NO_TRANSACTION, NO_SAVEPOINT, CLAIM_LOST = "25P01", "3B001", "TC001"

# A timed-out coroutine gets this long for its `finally` blocks.
CANCEL_SECONDS = 0.1

End = Literal["unclaimed", "done", "retried", "deferred", "released", "dead", "lost"]
ENDS: Mapping[str, End] = {
    "transient": "retried",
    "later": "deferred",
    "busy": "deferred",
    "group_busy": "deferred",
    "blocked": "released",
}


class Claim(NamedTuple):
    job_id: str
    token: str
    job_type: str
    payload: str
    key: str | None
    attempt: int
    max_attempts: int
    deferrals: int
    enqueued_at: float


@dataclass(frozen=True)
class Delivered:
    keeps_message: bool
    end: End
    error: BaseException | None = None


class Consumer:
    def __init__(self, pipeline: Pipeline[Any], parameters: Callable[[], Mapping[str, str]]) -> None:
        self.database = Database(pipeline._driver, parameters)
        self._driver, self._handlers = pipeline._driver, pipeline._handlers

    def deliver(self, destination: str, message: str, deadline: Deadline, *, may_start: bool = True) -> Delivered:
        """Raises if the database could not be asked or told. The message must stay then."""
        known = [name for name, handler in self._handlers.items() if handler.job_type.destination == destination]
        arguments = [destination, message, deadline.lease() if may_start else None, known]
        # The handler must still have most of the invocation.
        action, *fields = self.database.call(CLAIM, arguments, patience=deadline.remaining() / 3)
        if action != "RUN":
            return Delivered(action == "KEEP", "unclaimed")
        claim = Claim(*fields)
        try:
            self._run(self._handlers[claim.job_type], claim, deadline)
        except (Exception, SystemExit, OutOfTime, asyncio.CancelledError) as error:
            return self._fail(claim, error, deadline)
        return Delivered(False, "done")

    def _run(self, handler: Handler, claim: Claim, deadline: Deadline) -> None:
        payload = handler.job_type._codec.decode(claim.payload)
        enqueued_at = datetime.fromtimestamp(claim.enqueued_at, timezone.utc)
        job = Job(claim.job_id, payload, claim.key, claim.attempt, claim.max_attempts, claim.deferrals, enqueued_at)
        self._driver._before_handler()
        if handler.has_transaction:
            self._run_in_transaction(handler, job, claim, deadline)
            return
        with deadline.enforced():
            self.wait_for(_call(handler.function, job))
        # Work that is done is not done again because the database is away for a moment.
        self.database.call(FINISH_ALONE, [claim.job_id, claim.token], patience=deadline.remaining())

    def _run_in_transaction(self, handler: Handler, job: Job[Any], claim: Claim, deadline: Deadline) -> None:
        connection = self.database.connection()
        # Parsed, since they become part of a script.
        job_id, token = bytes.fromhex(claim.job_id).hex(), UUID(claim.token)
        with connection.transaction():
            connection.execute(OPEN.format(token=token, lease_ms=max(int(deadline.lease().total_seconds() * 1000), 1000)))
            try:
                with deadline.enforced(), connection.lend() as db:
                    if inspect.isawaitable(_call(handler.function, job, db)):
                        raise TypeError("a handler with a transaction cannot be async")
                connection.execute(FINISH.format(job_id=job_id, token=token))
            except BaseException as error:
                if _has_ended(connection):
                    advice = "fix the handler, check which rows exist, then redrive or dismiss the job"
                    raise Permanent(
                        "TRANSACTION_ENDED", f"its handler ended the transaction, by a commit or a rollback: {advice}"
                    ) from error
                raise

    def _fail(self, claim: Claim, error: BaseException, deadline: Deadline) -> Delivered:
        failure = Failure.of(error)
        fields = {"job.id": claim.job_id, "job.type": claim.job_type, "job.attempt": claim.attempt}
        if sqlstate(error) == CLAIM_LOST:
            log.warning("%s job %s: the claim was lost; nothing was written", claim.job_type, claim.job_id, extra=fields)
            return Delivered(True, "lost")
        # Logged before it is stored, since the database may be unavailable.
        level = logging.WARNING if failure.kind in ("transient", "permanent") else logging.INFO
        if failure.kind == "transient":
            note, traceback = f"attempt {claim.attempt} of {claim.max_attempts}", (type(error), error, handlers_frames(error))
        elif failure.kind == "permanent":
            note, traceback = f"permanent: {failure.reason}", None
        else:
            note, traceback = failure.kind, None
        log.log(level, "%s job %s (%s): %s", claim.job_type, claim.job_id, note, failure.text, exc_info=traceback, extra=fields)
        arguments = [claim.job_id, claim.token, failure.kind, failure.text, failure.wait, failure.reason]
        action, state = self.database.call(FAIL, arguments, patience=deadline.remaining())
        if state == "dead":
            log.error("%s job %s is dead", claim.job_type, claim.job_id, extra=fields)
        end: End = "lost" if state is None else "dead" if state == "dead" else ENDS[failure.kind]
        return Delivered(action == "KEEP", end, error)

    @cached_property
    def _loop(self) -> asyncio.AbstractEventLoop:
        # One for all jobs, since clients that handlers share are bound to it.
        return asyncio.new_event_loop()

    def wait_for(self, returned: object) -> None:
        """Runs what an async handler has returned."""
        if not inspect.isawaitable(returned):
            return

        async def run() -> None:
            await self._driver._before_async_handler()
            await returned

        task = self._loop.create_task(run())
        try:
            self._loop.run_until_complete(task)
        finally:
            if task.cancel():
                self._loop.run_until_complete(asyncio.wait([task], timeout=CANCEL_SECONDS))

    def close(self) -> None:
        self.database.close()
        if "_loop" in vars(self):
            self._loop.close()


def _call(function: Callable[..., object], *arguments: object) -> object:
    """A process that the handler has forked ends here. It shares the connection, and must not go on as a second consumer."""
    process, status = os.getpid(), 0
    try:
        return function(*arguments)
    except BaseException as error:
        code = error.code if isinstance(error, SystemExit) else 1
        status = code if isinstance(code, int) else int(code is not None)
        raise
    finally:
        if os.getpid() != process:
            os._exit(status)


def _has_ended(connection: Connection[Any]) -> bool:
    """Whether a handler has committed or rolled back. It can tell even after a failed statement."""
    try:
        connection.execute(PROBE)
    except libpq().Error as error:
        return sqlstate(error) in (NO_TRANSACTION, NO_SAVEPOINT)
    return False
