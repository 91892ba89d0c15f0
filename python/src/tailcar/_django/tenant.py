"""Keeps one job's tenant from reaching the next, whether it is in a database session or in a package for multi-tenancy."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any
from weakref import WeakKeyDictionary

from django.db.backends.signals import connection_created

from .._connections.session_reset import Baseline
from .signals import has_receivers

baselines: WeakKeyDictionary[Any, Baseline] = WeakKeyDictionary()
"""The key is the driver's connection, since Django's connection object outlives its sessions."""


def record_baseline(database: Any) -> None:
    baselines[database.connection] = Baseline.read(database.connection.cursor())


def reset_session(database: Any) -> bool:
    """Makes a session as it was when it was new, and returns whether that has worked.

    It cannot work for a session that was opened before Tailcar's receiver was registered, as while the service was imported.
    """
    with suppress(Exception):
        if baselines[database.connection].restore(database.connection.cursor()):
            forget_search_path(database)
            repeat_set_up(database)
            return True
    return False


def repeat_set_up(database: Any) -> None:
    """Lets the service's receivers apply their custom settings again, which no reset can keep."""
    if has_receivers(connection_created):
        connection_created.send(sender=type(database), connection=database)


def forget_search_path(database: Any) -> None:
    """Makes django-tenants set the search path again, since it may wrongly believe that the server still has that path."""
    if hasattr(database, "set_tenant"):
        database.set_tenant(database.tenant, database.include_public_schema)


@contextmanager
def restoring_tenant(database: Any) -> Iterator[None]:
    """Undoes the block's choice of a tenant in this thread, for django-tenants and for django-multitenant."""
    of_backend, multitenant = getattr(database, "tenant", None), "django_multitenant.utils"
    of_thread = sys.modules[multitenant].get_current_tenant() if multitenant in sys.modules else None
    try:
        yield
    finally:
        if hasattr(database, "set_tenant"):
            database.set_tenant(of_backend)
        if multitenant in sys.modules:
            sys.modules[multitenant].set_current_tenant(of_thread)
