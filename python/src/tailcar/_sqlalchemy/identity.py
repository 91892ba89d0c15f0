"""Finds out whether an engine leads to the job's database or to another one.

The engine's URL cannot tell: a replica, a pooler or a second user changes the host, the user or even the database's name. So this
module connects through the engine, and asks the server.
"""

import asyncio
import logging
from concurrent.futures import wait
from contextlib import closing
from weakref import WeakKeyDictionary, WeakSet

from sqlalchemy import Dialect, Engine
from sqlalchemy.util import greenlet_spawn

from .._call_in_thread import call_in_thread
from .._guards.strays import Identity
from .._libpq import Link

log = logging.getLogger("tailcar")

# How long to wait for an engine's server to say which database it is. A process that runs jobs may have no network route to a host
# that the service's web processes use.
ASK_SECONDS = 5


# The identity of each engine's database. The key is the dialect, which an engine shares with its copies from `execution_options`.
_answers: WeakKeyDictionary[Dialect, Identity] = WeakKeyDictionary()


class JobsDatabase:
    def __init__(self, link: Link, identity: Identity) -> None:
        self._identity = identity
        self._host, self._port, self._name = link.raw.info.host, link.raw.info.port, link.raw.info.dbname
        self._silent: WeakSet[Dialect] = WeakSet()

    def differs_from(self, engine: Engine, *, may_guess: bool) -> bool:
        """Whether `engine` leads to another database than the job's.

        If the engine's server does not respond, this raises. With `may_guess` it instead returns `False`, provided that the
        engine's URL names no database, or one with the same name as the job's.
        """
        url = engine.url
        if engine.dialect.name != "postgresql":
            return True
        if (url.host, url.port or 5432, url.database) == (self._host, self._port, self._name):
            return False
        if engine.dialect not in _answers:
            if may_guess and engine.dialect in self._silent:
                return False
            try:
                _answers[engine.dialect] = _ask(engine)
            except Exception as error:
                if not may_guess or url.database not in (None, "", self._name, self._identity.name):
                    raise
                log.warning("the engine for %s is not responding, so it is assumed to use the job's database: %r", url.host, error)
                self._silent.add(engine.dialect)
                return False
        return _answers[engine.dialect].differs_from(self._identity)


def _ask(engine: Engine) -> Identity:
    """Reads the identity of the engine's database.

    It does so in a new thread, which allows a timeout with any driver, and in which an async engine can run its own event loop.
    """

    def read() -> Identity:
        # Use a temporary copy of the pool, since the engine's own pool would keep the connection open.
        pool = engine.pool.recreate()
        try:
            with closing(pool.connect()) as connection:
                return Identity.read(connection.cursor())
        finally:
            pool.dispose()

    answer = call_in_thread(lambda: asyncio.run(greenlet_spawn(read)) if engine.dialect.is_async else read(), "tailcar-identity")
    if wait([answer], ASK_SECONDS).not_done:
        raise TimeoutError(f"the database {engine.url.database} on {engine.url.host} did not respond within {ASK_SECONDS} s")
    return answer.result()
