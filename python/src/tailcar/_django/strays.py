"""Shows `_guards.strays` and `unsaved` each statement that Django is about to send."""

from collections.abc import Callable
from functools import cache, partial
from typing import Any
from weakref import WeakKeyDictionary

from django.conf import settings
from django.db import connections
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.backends.signals import connection_created

from .._guards import strays as _strays
from .._running import attempt as _attempt
from .unsaved import commits_by_hand, require_committed

_identities: WeakKeyDictionary[Any, _strays.Identity] = WeakKeyDictionary()


@cache
def watch_connections(thread: int) -> None:
    """Watches the connections that the calling `thread` has, and all that are opened later."""
    connection_created.connect(_watch)
    for database in connections.all(initialized_only=True) if settings.configured else ():
        _watch(database)


def identity_of(database: Any) -> _strays.Identity:
    if database.connection not in _identities:
        _identities[database.connection] = _strays.Identity.read(database.connection.cursor())
    return _identities[database.connection]


def _watch(connection: BaseDatabaseWrapper, **_: object) -> None:
    if _check not in connection.execute_wrappers:
        # Insert it at the front. Django's `execute_wrapper` pops the last wrapper when its block ends, and must not pop this one.
        connection.execute_wrappers.insert(0, _check)


def _check(execute: Callable[..., Any], sql: str, parameters: Any, many: bool, context: dict[str, Any]) -> Any:
    if attempt := _attempt.current():
        attempt.has_queried |= attempt.has_started
        database = context["connection"]
        if attempt.lent and database is not attempt.lent.django and database.vendor == "postgresql":
            _strays.check(str(sql), lambda: identity_of(database), f"another Django connection ({database.alias!r})")
        if database.vendor == "postgresql" and commits_by_hand(database) and _strays.is_write(str(sql)):
            attempt.checks[database] = partial(require_committed, database)
    return execute(sql, parameters, many, context)
