"""Handlers that write their rows with Django's ORM."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from asgiref.sync import sync_to_async
from django.db import DEFAULT_DB_ALIAS, close_old_connections, connections, transaction
from django.db.backends.base.base import BaseDatabaseWrapper

from ._driver import Connection, Driver
from ._errors import Error

__all__ = ["Django"]

# libpq's names for those settings of a database that are not among its OPTIONS.
SETTINGS = {"dbname": "NAME", "user": "USER", "password": "PASSWORD", "host": "HOST", "port": "PORT"}
# OPTIONS that would keep an old login, or lead away from the consumer's.
REPLACED = {"pool", "assume_role", "service", "passfile", "hostaddr", *SETTINGS}


class Django(Driver[BaseDatabaseWrapper]):
    """Runs each handler in `transaction.atomic(using)`, and gives it that connection.

    In a consumer that database logs in as the consumer does, whatever `DATABASES` says.
    """

    def __init__(self, using: str = DEFAULT_DB_ALIAS) -> None:
        self._using = using
        self._own_options: dict[str, Any] | None = None

    def _connect(self, parameters: Mapping[str, str]) -> Connection[BaseDatabaseWrapper]:
        database = connections[self._using]
        if database.vendor != "postgresql":
            raise TypeError(f"the ENGINE of Django's database {self._using!r} is not PostgreSQL's")
        if parameters:
            database.close()
            self._log_in(database.settings_dict, parameters)
        database.ensure_connection()
        return _Connection(database)

    def _before_handler(self) -> None:
        # As before a request.
        for database in connections.all(initialized_only=True):
            if database.alias != self._using:
                database.close_if_unusable_or_obsolete()

    async def _before_async_handler(self) -> None:
        # The ORM's async methods run in a thread that has connections of its own.
        await sync_to_async(close_old_connections)()

    def _test_parameters(self) -> Mapping[str, str]:
        database = connections[self._using]
        if database.in_atomic_block:
            raise Error("a consumer commits, so its test needs `django_db(transaction=True)`")
        database.ensure_connection()
        found = database.connection.info
        return {"host": found.host, "port": str(found.port), "dbname": found.dbname, "user": found.user, "password": found.password}

    def _log_in(self, settings: dict[str, Any], parameters: Mapping[str, str]) -> None:
        if self._own_options is None:
            self._own_options = {name: value for name, value in settings["OPTIONS"].items() if name not in REPLACED}
        options = self._own_options | {name: value for name, value in parameters.items() if name not in SETTINGS}
        # Both count: the service's may set its search path.
        options["options"] = " ".join(each.get("options", "") for each in (parameters, self._own_options)).strip()
        settings.update({setting: parameters.get(name, "") for name, setting in SETTINGS.items()}, OPTIONS=options, AUTOCOMMIT=True)


class _Connection(Connection[BaseDatabaseWrapper]):
    def __init__(self, database: BaseDatabaseWrapper) -> None:
        super().__init__(database.connection)
        self._database = database

    @contextmanager
    def transaction(self) -> Iterator[None]:
        with transaction.atomic(self._database.alias):
            yield

    @contextmanager
    def lend(self) -> Iterator[BaseDatabaseWrapper]:
        yield self._database
        # Otherwise `atomic` would roll back without a word.
        self._database.validate_no_broken_transaction()

    def close(self) -> None:
        self._database.close()
