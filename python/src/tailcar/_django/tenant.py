"""The role and the search path that a connection had at its start, and that each job begins with."""

from contextlib import suppress
from typing import Any
from weakref import WeakKeyDictionary

from .._libpq import libpq

READ = "select current_setting('role'), current_setting('search_path')"
SET = "select pg_catalog.set_config('role', %(role)s, %(local)s), pg_catalog.set_config('search_path', %(path)s, %(local)s)"

# The keys are the driver's connections, since Django's object outlives its sessions.
_initial: WeakKeyDictionary[Any, dict[str, object]] = WeakKeyDictionary()


class Tenant:
    def __init__(self, database: Any) -> None:
        """Make it between two jobs: a job may choose its tenant before it connects."""
        self._of_backend = getattr(database, "tenant", None)

    def enter(self, database: Any) -> None:
        """For this transaction. Behind a pooler, the server's connection may be one that an external handler has changed."""
        self._set(database, local=True)

    def restore_server(self, database: Any) -> None:
        """After code that ran outside a job's transaction."""
        if database.connection in _initial:
            with suppress(libpq().Error):
                self._set(database, local=False)
                return
        # An unknown session is one that an import has opened, or whose start has failed halfway.
        if database.connection is not None:
            database.close()

    def restore_backend(self, database: Any) -> None:
        """The backend of django-tenants keeps a tenant of its own, and sets the search path from it."""
        if hasattr(database, "set_tenant"):
            database.set_tenant(self._of_backend)

    def _set(self, database: Any, *, local: bool) -> None:
        with database.connection.cursor() as cursor:
            cursor.execute(SET, _initial[database.connection] | {"local": local})


def record_settings(database: Any) -> None:
    with database.connection.cursor() as cursor:
        cursor.execute(READ)
        role, path = cursor.fetchone()
    _initial[database.connection] = {"role": role, "path": path}


def forget_search_path(database: Any) -> None:
    """Has that backend set it again, which may believe that the server still has it."""
    if hasattr(database, "set_tenant"):
        database.set_tenant(database.tenant, database.include_public_schema)
