"""A process of `tailcar worker`: runs the jobs that its parent has claimed, one at a time.

The parent also renews and completes them, so this process needs a connection only for a handler's transaction.

The protocol is private, and described in the command's `worker/protocol.rs`.
"""

import json
import os
import signal
import socket
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager, nullcontext, suppress
from dataclasses import replace
from datetime import timedelta
from typing import Any

from . import _app, _lifeline, _log, _memory, _output, _watchdog
from ._claim import Claim
from ._consumer import CLAIM_LOST
from ._deadline import Stopped, limited_to
from ._driver import CallbackFailed, Connection
from ._errors import Later, causes, sqlstate
from ._failure import Failure, explain, is_obstacle
from ._handler import Handler, Isolation
from ._hook import Seen
from ._login import DEFAULTS, of_url
from ._pipeline import WORKER_PROTOCOL, Pipeline
from ._preload.fork_server import ForkServer
from ._runner import Runner

Message = dict[str, Any]

# These two are as for a handler in Rust.
IDLE_MIN = timedelta(seconds=30)
ISOLATED_LEASES = 11
# A connection that was idle for longer is tried before a handler gets it.
FRESH_SECONDS = 0.1
# A connection that was idle for longer is closed. Opening one takes about a hundredth of this time.
KEEP_SECONDS = 5.0
RECONNECT_SECONDS = 1.0
EXTEND = "select tailcar_outbox.tailcar_renew(array[%(job_id)s], array[%(token)s::uuid], %(lease)s, %(lease)s)"
IDLE_TOO_LONG = "25P03"
IDLE_REMEDY = (
    "PostgreSQL ends a job's transaction that is idle for {:g} s: give the handler a longer `timeout`, which is added to that, "
    "or move its slow calls into a job without a transaction"
)
OTHER_CODE = "the code has changed since the worker started, and has no such handler for {} jobs any more: restart the worker"


def main(app: str) -> None:
    parent = Parent()
    start = parent.receive()
    if start is None:
        return
    try:
        if start["protocol"] != WORKER_PROTOCOL:
            raise SystemExit("the library does not fit the command: install the same version of tailcar and tailcar-cli")
        _lifeline.hold(start["lifeline"])
        clock = Clock(timedelta(seconds=start["lease"]))
        fork_server = ForkServer(start["lifeline"]) if start.get("preload") else None
        pipeline, variables = _app.load_for_command(app)
        login = DEFAULTS | of_url(variables["DATABASE_URL"])
        # After the import, in which the user may have set logging and signals up.
        _output.start(app, as_json=start.get("logs_json", False))
        pipeline._driver._log_in(login)
        if fork_server:
            _import_the_rest(pipeline)
            fork_server.prepare()
            parent.send({"ready": {"megabytes": 0}})
            if not fork_server.serve(parent.socket):
                return
        _watchdog.start()
        clock.listen()
        child = Child(pipeline, login, parent, clock)
        child.check()
    except BaseException as error:
        is_passing = isinstance(error, Exception) and is_obstacle(error)
        parent.send({"refused": {"error": explain(error), "is_passing": is_passing}})
        if is_passing:
            return
        raise
    with closing(child), suppress(ConnectionError):
        child.serve(_memory.unshared_peak_megabytes if fork_server and start["limits_memory"] else _memory.peak_megabytes)


def _import_the_rest(pipeline: Pipeline[Any]) -> None:
    """Each forked process would otherwise do this for itself, before or in its first job."""
    _log.enable()
    for handler in pipeline._handlers.values():
        # A type that pydantic refuses fails only its own jobs.
        with suppress(Exception):
            _ = handler.job_type._codec._adapter


class Parent:
    def __init__(self) -> None:
        """Moves the socket from standard input to where no handler and no program that it starts will touch it."""
        self.descriptor = os.dup(0)
        self.socket = socket.socket(fileno=self.descriptor)
        self._lines = self.socket.makefile("rwb")
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)

    def receive(self) -> Message | None:
        line = self._lines.readline()
        return json.loads(line) if line else None

    def send(self, message: Message, *, flush: bool = True) -> None:
        self._lines.write(f"{json.dumps(message)}\n".encode())
        if flush:
            self._lines.flush()


class Clock:
    """A handler runs until its type's timeout, or until the parent interrupts it."""

    def __init__(self, lease: timedelta) -> None:
        self.lease = lease
        self.terminated_at = float("-inf")
        self._is_interrupted = self._is_in_handler = False

    def listen(self) -> None:
        signal.signal(signal.SIGINT, self._interrupt)
        # systemd and Heroku send it to every process, but the grace time is the parent's.
        signal.signal(signal.SIGTERM, self._record_termination)
        # A pool of processes ends its own with that signal.
        os.register_at_fork(after_in_child=lambda: signal.signal(signal.SIGTERM, signal.SIG_DFL))

    def idle_max(self, timeout: timedelta | None) -> timedelta:
        return max(self.lease, IDLE_MIN) + (timeout or timedelta())

    @contextmanager
    def enforced(self, timeout: timedelta | None) -> Iterator[None]:
        try:
            self._is_in_handler = True
            if self._is_interrupted:
                self._interrupt()
            with limited_to(timeout) if timeout else nullcontext():
                yield
        finally:
            self._is_in_handler = False

    def _record_termination(self, *_: object) -> None:
        self.terminated_at = time.monotonic()

    def _interrupt(self, *_: object) -> None:
        self._is_interrupted = True
        if self._is_in_handler:
            raise Stopped("it was stopped by its worker", is_own_fault=False)


class Child(Runner):
    def __init__(self, pipeline: Pipeline[Any], login: Mapping[str, str], parent: Parent, clock: Clock) -> None:
        super().__init__(pipeline, lambda: login, checks_client=True)
        self._parent, self._clock = parent, clock
        self._connection: Connection | None = None
        self._transaction_ended_at = 0.0

    def check(self) -> None:
        """Raises if this process cannot use the database, so that no job is claimed for it. It leaves no connection open."""
        self.database.open(patience=RECONNECT_SECONDS)
        self.database.close_all()

    def serve(self, megabytes: Callable[[], int]) -> None:
        while True:
            self._parent.send({"ready": {"megabytes": megabytes()}})
            while not self._loop.run_until_readable(self._parent.descriptor, KEEP_SECONDS):
                self.database.close_all()
            if (request := self._parent.receive()) is None:
                return
            # An older command does not say which kind of handler it expects.
            has_transaction = request.pop("has_transaction", None)
            claim = Claim("RUN", **request)
            handler = self._pipeline._handlers.get(claim.job_type)
            if handler is None or has_transaction not in (None, handler.has_transaction):
                snooze = Later(OTHER_CODE.format(claim.job_type))
                self._report(claim, Failure("later", str(snooze)), snooze)
                continue
            try:
                if handler.has_transaction:
                    self._connect()
                elif self._is_unused_for(KEEP_SECONDS):
                    self.database.close()
            except Exception as error:
                self._parent.send({"refused": {"error": explain(error), "is_passing": True}})
                return
            with self._around(handler, claim) as seen:
                self._attempt(handler, claim, seen)
            if handler.has_transaction:
                self._transaction_ended_at = time.monotonic()

    def _is_unused_for(self, seconds: float) -> bool:
        return time.monotonic() - self._transaction_ended_at > seconds

    def _connect(self) -> None:
        if not self.database.is_open():
            self.database.open(patience=RECONNECT_SECONDS)
        elif self._is_unused_for(FRESH_SECONDS):
            self.database.call("select", (), patience=RECONNECT_SECONDS)
        connection = self._connection = self.database.connection_to_lend()
        if connection.default_isolation is None:
            # Only a transaction shows it, since the server, the login or an ORM's options may choose it.
            with connection.transaction(None):
                [connection.default_isolation] = connection.execute("show transaction_isolation")

    def _attempt(self, handler: Handler, claim: Claim, seen: Seen) -> None:
        began = time.monotonic()
        try:
            with self._loop.cancelling_on_failure():
                self._run(handler, claim, self._clock)
        except CallbackFailed as failed:
            seen.error = failed.__cause__ or failed
            _log.callback_failed(claim, seen.error)
        except BaseException as error:
            seen.error, failure = error, self._failure(handler, error, began)
            if is_obstacle(error):
                # After a failover a session may lead to a reader.
                self.database.close_all()
            self._report(claim, failure, error)
            # After the report, since a mail about it may be slow.
            if _is_fatal(claim, failure, error):
                _log.dead(claim, error, handler)
            return
        # If it arrives with `ready`, one statement completes this job and claims the next.
        self._parent.send({"done": {}}, flush=self._pipeline._hook is not None)

    def _failure(self, handler: Handler, error: BaseException, began: float) -> Failure:
        if sqlstate(error) == CLAIM_LOST:
            return Failure("blocked", "its claim was lost")
        idle_max = self._clock.idle_max(handler.timeout).total_seconds()
        # The server's last message is lost if the client has written to the closed socket.
        was_cut_off = sqlstate(error) is None and is_obstacle(error) and time.monotonic() - began > idle_max
        failure = Failure.of(error, self.database.is_lost)
        if handler.has_transaction and (sqlstate(error) == IDLE_TOO_LONG or was_cut_off):
            return replace(failure, text=f"{failure.text.rstrip()} ({IDLE_REMEDY.format(idle_max)})")
        if failure.kind == "transient" and self._clock.terminated_at >= began and not _was_stopped(error):
            return Failure("blocked", f"SIGTERM has reached its process, and probably the programs that it ran: {failure.text}")
        return failure

    def _report(self, claim: Claim, failure: Failure, error: BaseException) -> None:
        _log.failed(claim, failure, error)
        wait = None if failure.wait is None else max(failure.wait.total_seconds(), 0)
        failed = {"kind": failure.kind, "error": failure.with_frames(error), "wait": wait, "reason": failure.reason}
        self._parent.send({"failed": failed | {"was_stopped": _was_stopped(error)}})

    def _before_transaction(self, connection: Connection, claim: Claim, isolation: Isolation | None) -> None:
        # A hook may have replaced the connection that `_connect` has asked.
        if (isolation or (self._connection or connection).default_isolation) in ("repeatable read", "serializable"):
            lease = ISOLATED_LEASES * self._clock.lease
            # At the database's default level a conflict could fail this, before the handler has started.
            with connection.transaction("read committed"):
                connection.execute(EXTEND, {"job_id": claim.job_id, "token": claim.token, "lease": lease})


def _was_stopped(error: BaseException) -> bool:
    return any(isinstance(cause, Stopped) for cause in causes(error))


def _is_fatal(claim: Claim, failure: Failure, error: BaseException) -> bool:
    if failure.kind == "blocked":
        # A job with one attempt never starts again. But one that was stopped may have been cancelled.
        return claim.max_attempts == 1 and sqlstate(error) != CLAIM_LOST and not _was_stopped(error)
    return failure.kind == "permanent" or (failure.kind == "transient" and claim.attempt >= claim.max_attempts)


if __name__ == "__main__":
    main(sys.argv[1])
