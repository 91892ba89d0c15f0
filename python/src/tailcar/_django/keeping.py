"""Keeps a worker's session from task to task although `CONN_MAX_AGE` is 0, since connecting costs more than most tasks.

The service has not asked for that, so no task may be able to tell. The reset after each task removes most differences. Where it
cannot, the session is closed as the setting says.
"""

import re
import time
from collections.abc import Callable
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary

from django.db.backends.signals import connection_created

from .._connections.database import LIFETIME_SECONDS
from .signals import has_receivers

# A reset removes no prepared statement, and leaves a custom setting such as `app.tenant` empty instead of undefined.
LASTING = re.compile(r"\b(set_config|prepare\s|set\s+(local\s+|session\s+)?[\w\"]+\.)", re.IGNORECASE)
# The attributes with which psycopg or psycopg2 begins a transaction and makes a cursor.
OF_DRIVER = ("isolation_level", "read_only", "readonly", "deferrable", "cursor_factory", "row_factory")


class _Opened(NamedTuple):
    login: list[object]
    of_driver: list[object]


_kept: WeakKeyDictionary[Any, _Opened] = WeakKeyDictionary()
"""The key is Django's connection object, since an atomic task gets a stand-in for the driver's."""


def keep(database: Any) -> None:
    """Takes a new session. A backend or a receiver of the service may tailor it to the task's tenant, and it is then not kept."""
    settings = database.settings_dict
    _kept.pop(database, None)
    if settings["CONN_MAX_AGE"] == 0 and settings["ENGINE"].startswith("django.") and not has_receivers(connection_created):
        database.close_at = time.monotonic() + LIFETIME_SECONDS
        _kept[database] = _Opened(_login(database), _of_driver(database))
        if _watch not in database.execute_wrappers:
            database.execute_wrappers.insert(0, _watch)


def is_kept(database: Any) -> bool:
    return database.connection is not None and database in _kept


def has_other_login(database: Any) -> bool:
    """Whether a task has changed the settings, and so expects its first query to connect elsewhere."""
    return is_kept(database) and _kept[database].login != _login(database)


def has_changed_driver(database: Any) -> bool:
    return is_kept(database) and _kept[database].of_driver != _of_driver(database)


def _watch(execute: Callable[..., Any], sql: str, parameters: Any, many: bool, context: dict[str, Any]) -> Any:
    if LASTING.search(str(sql)) and is_kept(context["connection"]):
        context["connection"].close_at = 0
    return execute(sql, parameters, many, context)


def _login(database: Any) -> list[object]:
    settings = database.settings_dict
    return [*map(settings.get, ("NAME", "USER", "HOST", "PORT")), *map(settings["OPTIONS"].get, ("options", "assume_role"))]


def _of_driver(database: Any) -> list[object]:
    return [getattr(database.connection, name, None) for name in OF_DRIVER]
