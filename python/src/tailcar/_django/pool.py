"""Lets the jobs that run in threads use the connection pool that the service's `DATABASES` configures.

The pool is Django's own, but three things differ from a web request:

- A job waits for a connection for as long as it takes, since fifty threads that share four connections are expected to wait.
- The pool would hide a refused login behind its timeout, and keep its first password for ever. Here each new connection gets the
  current credentials, and its error is raised in the waiting jobs.
- Only a job's own thread uses the pool. Threads that a handler starts connect directly. They would otherwise wait for connections
  that their own jobs hold, or never give theirs back.
"""

import atexit
import threading
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from importlib import import_module
from typing import Any
from weakref import WeakKeyDictionary, WeakSet

from .._errors import Blocked
from .._libpq import libpq
from .._running import stop as _stop
from .login import direct_copy
from .tenant import baselines

# A waiting job checks this often whether it has been stopped, or whether a login has been refused.
POLL_SECONDS = 0.25


class JobPool:
    def __init__(self, database: Any, options: object) -> None:
        """Takes the main thread's `database`, which connects directly, and the value that its option `pool` had."""
        self._direct = database
        self._options: dict[str, Any] = options if isinstance(options, dict) else {}
        self._pool: Any = None
        self._max_size = 0
        self._changed = threading.Condition()
        self._waiting: deque[int] = deque()
        self._jobs: WeakKeyDictionary[Any, _stop.StopSignal] = WeakKeyDictionary()
        """The stop signal of the job that has last taken a connection, for each thread's instance of Django's backend."""
        self._opened: WeakSet[Any] = WeakSet()
        self._refusal: tuple[float, Exception] | None = None
        """When and why the latest try to connect has failed, if it has."""
        self._of_thread = threading.local()
        # Import the pool's package now, or the first jobs would spend part of their timeouts on that.
        with suppress(ImportError):
            import_module("psycopg_pool")

    def join(self, database: Any) -> None:
        """Makes `database`, which belongs to the calling job's thread, take its connections from the pool."""
        if database is self._direct:
            # A test may deliver its jobs from any thread. The connection that is lent to handlers never comes from the pool.
            return
        if getattr(self._of_thread, "database", None) is not database:
            database.close()
            settings = self._direct.settings_dict
            database.settings_dict = settings | {"OPTIONS": settings["OPTIONS"] | {"pool": self._adapted_options()}}
            self._of_thread.database = database
        with self._changed:
            if (pool := database.pool) is not self._pool:
                self._pool, self._max_size = pool, pool.max_size
                pool.getconn = partial(self._take, pool.getconn)
                atexit.register(pool.close)

    def is_connected(self) -> bool:
        """Whether the pool has a connection, and no reason to doubt that it could open another."""
        with self._changed:
            return self._refusal is None and not all(raw.closed for raw in self._opened)

    def _adapted_options(self) -> dict[str, Any]:
        base, connect = self._options.get("connection_class", libpq().Connection), self._connect

        class Connection(base):  # type: ignore[misc, valid-type]
            @classmethod
            def connect(cls, conninfo: str = "", **parameters: Any) -> Any:
                return connect(partial(super().connect, conninfo, **parameters))

        def reset(raw: Any) -> None:
            raw.autocommit = True
            if raw in baselines:
                if not baselines[raw].restore(raw.cursor()):
                    # The pool replaces an expired connection quietly, whereas it would warn of a closed one.
                    raw._expire_at = 0.0
                    return
                # Django sends `connection_created` for each connection that it takes from the pool.
                if configure := self._pool._configure:
                    configure(raw)
            if own_reset := self._options.get("reset"):
                own_reset(raw)

        # The pool gives up a refused login at once, and tries again when a job asks. Its own pauses would grow to minutes.
        # Its limit on waiting clients is lifted, since waiting must fail no job.
        return self._options | {"connection_class": Connection, "reset": reset, "reconnect_timeout": 0, "max_waiting": 0}

    def _connect(self, connect: Callable[..., Any]) -> Any:
        try:
            raw = connect(**direct_copy(self._direct).get_connection_params())
        except Exception as error:
            self._refusal = (time.monotonic(), error)
            raise
        with self._changed:
            self._refusal = None
            self._opened.add(raw)
        return raw

    def _take(self, getconn: Callable[[float | None], Any], timeout: float | None = None) -> Any:
        database, thread = getattr(self._of_thread, "database", None), threading.get_ident()
        if database is None or database.connection is not None:
            # The service uses the pool by itself, and might wait for its own connection. So the pool's timeout has to hold.
            return getconn(timeout)
        with self._changed:
            self._jobs[database] = _stop.current()
            self._waiting.append(thread)
        try:
            return self._wait(getconn, lambda: self._waiting[0] == thread)
        finally:
            with self._changed:
                self._waiting.remove(thread)
                self._changed.notify_all()

    def _wait(self, getconn: Callable[[float], Any], is_next: Callable[[], bool]) -> Any:
        """Waits for a connection. Only the first job in line asks the pool, whose own queue would forget a job at each poll."""
        from psycopg_pool import PoolTimeout

        began = polled = time.monotonic()
        while True:
            with self._changed:
                has_turn = self._changed.wait_for(is_next, POLL_SECONDS)
            if has_turn:
                self._make_up_for_stuck_jobs(has_waited_long=polled - began > self._pool.timeout)
                with suppress(PoolTimeout):
                    return getconn(POLL_SECONDS)
            if (refusal := self._refusal) and refusal[0] > began:
                raise libpq().OperationalError(str(refusal[1]))
            if _stop.current()._is_final:
                raise Blocked("it was stopped while it waited for Django's connection pool")
            _stop.current()._postpone((now := time.monotonic()) - polled)
            polled = now

    def _make_up_for_stuck_jobs(self, *, has_waited_long: bool) -> None:
        """Allows one more connection while all are held by jobs that have ignored their timeout or cancellation.

        Those jobs are killed with their process only after its other jobs have ended, so each would wait for the other for ever.
        """
        with self._changed:
            stuck = sum(stop._is_final for database, stop in self._jobs.items() if database.connection is not None)
        size = max(self._max_size, stuck + 1)
        if size < self._pool.max_size or (size > self._pool.max_size and has_waited_long):
            self._pool.resize(self._pool.min_size, size)
