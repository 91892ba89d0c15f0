"""Runs the handler of a claimed job, in any host."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from datetime import timedelta
from typing import Any, Protocol

from . import _log
from ._claim import Claim
from ._database import Database
from ._driver import Connection
from ._handler import Handler, Isolation
from ._hook import Seen, around
from ._loop import Awaiter, Loop
from ._pipeline import Pipeline
from ._stop import StopSignal, signalled_by
from ._transaction import completing


class Clock(Protocol):
    """The time that a host gives an attempt."""

    def idle_max(self, timeout: timedelta | None) -> timedelta:
        """For how long the job's transaction may be idle."""

    def enforced(self, timeout: timedelta | None) -> AbstractContextManager[None]:
        """Raises `Stopped` within its block when the handler has to end."""


class Runner:
    def __init__(
        self, pipeline: Pipeline[Any], parameters: Callable[[], Mapping[str, str]], *, checks_client: bool = False
    ) -> None:
        lends = any(handler.has_transaction for handler in pipeline._handlers.values())
        self.database = Database(pipeline._driver, parameters, lends=lends, checks_client=checks_client)
        self._pipeline = pipeline
        self.packages = {handler.package() for handler in pipeline._handlers.values()}
        self.loop = Loop(self.packages)
        _log.enable()
        if lends:
            pipeline._driver._check_packages()
        pipeline._driver._start(self.database.set_up)

    def close(self) -> None:
        self.loop.close()
        self.database.close()

    @contextmanager
    def _around(self, handler: Handler, claim: Claim, stop: StopSignal) -> Iterator[Seen]:
        """The job's sessions end after its hook, which may use them too."""
        sessions = self.database.around_job(has_transaction=handler.has_transaction)
        with _log.about(claim), sessions, signalled_by(stop), around(self._pipeline._hook, claim) as seen:
            yield seen

    def _run(self, handler: Handler, claim: Claim, clock: Clock, loop: Awaiter) -> None:
        """A handler's transaction completes its job. After an external handler that is left to the host."""
        job = claim.job(handler.job_type)
        if handler.has_transaction:
            connection = self.database.connection_to_lend()
            isolation = connection.prepare(handler)
            self._before_transaction(connection, claim, isolation)
            with completing(connection, isolation, claim, clock.idle_max(handler.timeout)):
                with clock.enforced(handler.timeout):
                    connection.lend(handler, job, self.loop)
                self._before_completion()
        else:
            try:
                with clock.enforced(handler.timeout):
                    self._pipeline._driver._run_external(handler, job, loop)
            except BaseException as error:
                if not handler.has_returned(job):
                    raise
                _log.failed_after_return(claim, error)
            self._before_completion()

    def _before_transaction(self, connection: Connection, claim: Claim, isolation: Isolation | None) -> None:
        """The last moment at which the job's row can change without failing a transaction above read committed."""

    def _before_completion(self) -> None:
        """The worst moment for a crash, and so that of the test fixture's."""
