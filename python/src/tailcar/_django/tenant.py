"""Makes each job begin with the role and the search path that its connection had at the start.

A multi-tenant service switches these to choose a tenant. Without a reset, one job's tenant would carry over to the next job.
"""

from contextlib import suppress
from typing import Any
from weakref import WeakKeyDictionary

from .._libpq import libpq

READ = "select current_setting('role'), current_setting('search_path')"
SET = "select pg_catalog.set_config('role', %(role)s, %(local)s), pg_catalog.set_config('search_path', %(path)s, %(local)s)"

# The initial settings of each session. The key is the driver's connection, since Django's connection object outlives its sessions.
_initial: WeakKeyDictionary[Any, dict[str, object]] = WeakKeyDictionary()


class TenantReset:
    def __init__(self, database: Any) -> None:
        """Remembers the current tenant of django-tenants.

        Call it between two jobs, since a job may choose its tenant before it connects.
        """
        self._of_backend = getattr(database, "tenant", None)

    def enter(self, database: Any) -> None:
        """Applies the initial role and search path to the current transaction.

        Behind a pooler, the transaction may get a server connection on which a handler without a transaction has changed them.
        """
        self._set(database, local=True)

    def restore_server(self, database: Any) -> None:
        """Resets the session's role and search path after code that ran outside a job's transaction, or else closes the session."""
        if database.connection in _initial:
            with suppress(libpq().Error):
                self._set(database, local=False)
                return
        # Close a session that cannot be reset. Its initial settings are unknown if an import has opened it, or its start failed
        # halfway.
        if database.connection is not None:
            database.close()

    def restore_backend(self, database: Any) -> None:
        """Resets the tenant that the backend of django-tenants keeps in Python, and from which it sets the search path."""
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
    """Makes django-tenants set the search path again, since it may wrongly believe that the server still has that path."""
    if hasattr(database, "set_tenant"):
        database.set_tenant(database.tenant, database.include_public_schema)
