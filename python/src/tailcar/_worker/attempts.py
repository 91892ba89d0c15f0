"""Runs a job that the parent has claimed, and reports how it has ended.

The parent also renews leases and completes jobs, so this process needs a connection only for a handler's transaction. Such handlers
run only in a solo process, which has one job at a time. For any other job this module keeps no state, so several threads can use it
at once.
"""

import time
from contextlib import nullcontext
from dataclasses import dataclass, replace
from datetime import timedelta
from typing import Any

from .. import _log
from .._claim import Claim
from .._consumer import CLAIM_LOST
from .._deadline import Stopped
from .._driver import CallbackFailed, Connection
from .._errors import Later, causes, sqlstate
from .._failure import Failure, explain, is_obstacle
from .._handler import Handler, Isolation
from .._hook import AttemptResult
from .._login import Fetch
from .._loop import Awaiter
from .._pipeline import Pipeline
from .._runner import Clock, Runner
from .._stop import StopSignal
from .parent import Message, Send
from .shutdown import Shutdown

# A transaction may be idle for at least `IDLE_MIN`. Before a transaction above read committed, the lease is extended to
# `ISOLATED_LEASES` times its length, since renewing it meanwhile would fail the transaction. A handler in Rust gets the same times.
IDLE_MIN = timedelta(seconds=30)
ISOLATED_LEASES = 11
# A connection that was idle for longer than this is tested with a statement before a handler gets it.
FRESH_SECONDS = 0.1
RECONNECT_SECONDS = 1.0
EXTEND = "select tailcar_outbox.tailcar_renew(array[%(job_id)s], array[%(token)s::uuid], %(lease)s, %(lease)s)"
IDLE_TOO_LONG = "25P03"
IDLE_REMEDY = (
    "PostgreSQL ends a job's transaction that is idle for {:g} s: give the handler a longer `timeout`, which is added to that, "
    "or move its slow calls into a job without a transaction"
)
OTHER_CODE = "the code has changed since the worker started, and has no such handler for {} jobs any more: restart the worker"


@dataclass(frozen=True)
class Control:
    """The parts of an attempt that differ between a process with one job at a time (solo) and one with several threads."""

    send: Send
    clock: Clock
    loop: Awaiter
    stop: StopSignal
    is_solo: bool


class LeaseClock:
    def __init__(self, lease: timedelta) -> None:
        self._lease = lease

    def idle_max(self, timeout: timedelta | None) -> timedelta:
        return max(self._lease, IDLE_MIN) + (timeout or timedelta())


class Attempts(Runner):
    keep_seconds = 5.0
    """A connection that was idle for longer than this is closed. Opening a new one takes about a hundredth of this time."""

    def __init__(self, pipeline: Pipeline[Any], login: Fetch, lease: timedelta, shutdown: Shutdown) -> None:
        super().__init__(pipeline, login, checks_client=True)
        self.lease, self._shutdown = lease, shutdown
        self._connection: Connection | None = None
        self._transaction_ended_at = 0.0

    def check(self) -> None:
        """Raises if this process cannot use the database, so that no job is claimed for it. It leaves no connection open."""
        self.database.open(patience=RECONNECT_SECONDS)
        self.database.close_all()

    def run(self, request: Message, control: Control) -> bool:
        """Runs the job in `request`, and reports its outcome to the parent. Returns whether the process can take another job."""
        # The parent says whether it expects a handler with a transaction, unless it is an older release of the command.
        has_transaction = request.pop("has_transaction", None)
        claim = Claim("RUN", **request)
        handler = self._pipeline._handlers.get(claim.job_type)
        if handler is None or has_transaction not in (None, handler.has_transaction):
            snooze = Later(OTHER_CODE.format(claim.job_type))
            _report(claim, Failure("later", str(snooze)), snooze, control)
            return True
        try:
            if handler.has_transaction:
                self._connect()
            elif self._is_unused_for(self.keep_seconds):
                self.database.close()
        except Exception as error:
            control.send({"refused": {"error": explain(error), "is_passing": True}})
            return False
        # Do not signal a shutdown to a job with only one attempt. If it stopped it would be dead, so it gets the whole grace
        # period.
        at_shutdown = self._shutdown.setting(control.stop) if claim.max_attempts > 1 else nullcontext()
        with at_shutdown, self._around(handler, claim, control.stop) as result:
            self._attempt(handler, claim, result, control)
        if handler.has_transaction:
            self._transaction_ended_at = time.monotonic()
        return True

    def _is_unused_for(self, seconds: float) -> bool:
        return time.monotonic() - self._transaction_ended_at > seconds

    def _connect(self) -> None:
        if not self.database.is_open():
            self.database.open(patience=RECONNECT_SECONDS)
        elif self._is_unused_for(FRESH_SECONDS):
            self.database.call("select", (), patience=RECONNECT_SECONDS)
        connection = self._connection = self.database.connection_to_lend()
        if connection.default_isolation is None:
            # Ask inside a transaction, since the server, the login or an ORM's options may each have chosen the default level.
            with connection.transaction(None):
                [connection.default_isolation] = connection.execute("show transaction_isolation")

    def _attempt(self, handler: Handler, claim: Claim, result: AttemptResult, control: Control) -> None:
        began = time.monotonic()
        try:
            with self.loop.cancelling_on_failure():
                self._run(handler, claim, control.clock, control.loop)
        except CallbackFailed as failed:
            result.error = failed.__cause__ or failed
            _log.callback_failed(claim, result.error)
        except BaseException as error:
            result.error, failure = error, self._failure(handler, error, began, control)
            if is_obstacle(error):
                # Reconnect for the next job, since after a failover a session may still lead to a server that is now read-only.
                self.database.close_all()
            _report(claim, failure, error, control)
            # Log the death only after reporting to the parent, since logging may send a mail, which can be slow.
            if _is_fatal(claim, failure, error):
                _log.dead(claim, error, handler)
            return
        # Without a hook, leave `done` in the buffer so that it arrives together with `ready`. The parent can then complete this job
        # and claim the next in one statement.
        control.send({"done": {}}, flush=self._pipeline._hook is not None)

    def _failure(self, handler: Handler, error: BaseException, began: float, control: Control) -> Failure:
        if sqlstate(error) == CLAIM_LOST:
            return Failure("blocked", "its claim was lost")
        idle_max = control.clock.idle_max(handler.timeout).total_seconds()
        # Recognise the idle timeout by the elapsed time too. The server's error message about it is lost if the client has already
        # written to the closed socket.
        was_cut_off = sqlstate(error) is None and is_obstacle(error) and time.monotonic() - began > idle_max
        failure = Failure.of(error, self.database.is_lost)
        if handler.has_transaction and (sqlstate(error) == IDLE_TOO_LONG or was_cut_off):
            return replace(failure, text=f"{failure.text.rstrip()} ({IDLE_REMEDY.format(idle_max)})")
        if failure.kind == "transient" and not _was_stopped(error):
            if self._shutdown.terminated_at >= began:
                return Failure("blocked", f"SIGTERM has reached its process, and probably the programs that it ran: {failure.text}")
            if self._shutdown.has_begun and control.stop._is_watched and control.stop.is_set():
                return Failure("blocked", f"it was stopped, because its worker shut down: {failure.text}")
        return failure

    def _before_transaction(self, connection: Connection, claim: Claim, isolation: Isolation | None) -> None:
        # A hook may have replaced the connection, so read the default level from the one on which `_connect` has looked it up.
        if (isolation or (self._connection or connection).default_isolation) in ("repeatable read", "serializable"):
            lease = ISOLATED_LEASES * self.lease
            # Extend the lease at read committed. At a stricter default level, a conflict could fail this before the handler has
            # started.
            with connection.transaction("read committed"):
                connection.execute(EXTEND, {"job_id": claim.job_id, "token": claim.token, "lease": lease})


def _report(claim: Claim, failure: Failure, error: BaseException, control: Control) -> None:
    _log.failed(claim, failure, error)
    wait = None if failure.wait is None else max(failure.wait.total_seconds(), 0)
    failed = {"kind": failure.kind, "error": failure.with_frames(error), "wait": wait, "reason": failure.reason}
    # In a solo process a signal stops the handler at an arbitrary line, after which the process cannot be trusted and is replaced.
    # A thread is only asked to stop, so it leaves its process intact.
    control.send({"failed": failed | {"was_stopped": control.is_solo and _was_stopped(error)}})


def _was_stopped(error: BaseException) -> bool:
    return any(isinstance(cause, Stopped) for cause in causes(error))


def _is_fatal(claim: Claim, failure: Failure, error: BaseException) -> bool:
    """Whether this failure will make the job dead.

    The parent records the outcome, so this process has to predict it for its log.
    """
    if failure.kind == "blocked":
        # A job with one attempt never starts again, and so dies even of this. But if it was stopped or lost its claim, it may have
        # been cancelled instead.
        return claim.max_attempts == 1 and sqlstate(error) != CLAIM_LOST and not _was_stopped(error)
    return failure.kind == "permanent" or (failure.kind == "transient" and claim.attempt >= claim.max_attempts)
