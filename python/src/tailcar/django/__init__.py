"""The driver for handlers that write their rows with Django's ORM. The package `_django` implements it.

The package `tailcar.django` is also a Django app. In INSTALLED_APPS, it makes `manage.py migrate` install the outbox.
"""

import asyncio
import inspect
import threading
from collections.abc import Awaitable, Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import cache
from typing import Any

from asgiref.sync import sync_to_async
from django.core import checks
from django.core.cache import caches
from django.db import DEFAULT_DB_ALIAS, close_old_connections, connections
from django.db.backends.base.base import BaseDatabaseWrapper

from .._connections.driver import Connection, Driver
from .._connections.login import Fetch, Login
from .._django.connection import DjangoConnection
from .._django.login import address_and_user, direct_copy
from .._django.mail_limit import MailLimit
from .._django.orm_thread import check_asgiref, run_with_orm_in_caller
from .._django.outages import mark_if_broken, watch_errors
from .._django.pool import JobPool
from .._django.sessions import Sessions, before_each_session, close_with_pool, is_obsolete
from .._django.tenant import restoring_tenant
from .._errors import Error
from .._libpq import close_and_wait, required_options
from .._running.handler import Handler, Job
from .._running.loop import Awaiter

__all__ = ["Django"]

# Maps libpq's connection parameters to the keys that Django has for them in `DATABASES`, outside OPTIONS.
SETTINGS = {"dbname": "NAME", "user": "USER", "password": "PASSWORD", "host": "HOST", "port": "PORT"}
# These keys are removed from the database's OPTIONS when Tailcar replaces Django's credentials with those from its own environment
# variables. Otherwise they could still decide where, or as whom, Django connects.
REPLACED = {"pool", "assume_role", "service", "passfile", "hostaddr", *SETTINGS}


class Django(Driver[BaseDatabaseWrapper]):
    """Runs each handler in `transaction.atomic(using)`, and gives it that connection.

    In Lambda and `tailcar worker`, that database uses the credentials from Tailcar's `DATABASE_*` environment variables, whatever
    `DATABASES` says. Under `manage.py tailcar` it keeps those of `DATABASES`.
    """

    def __init__(self, using: str = DEFAULT_DB_ALIAS) -> None:
        self._using = using
        self._own_options: dict[str, Any] | None = None
        self._keeps_login = False
        """Whether Django's settings and backend decide how to log in, as they do under `manage.py`."""
        self._fetch: Fetch | None = None
        self._pool: JobPool | None = None
        self._sessions = Sessions(using)
        self._mail_limit = MailLimit()
        self._caches = threading.local()
        self._of_orm_thread = ExitStack()

    def _check_packages(self) -> None:
        check_asgiref()

    def _start(self, set_up: Callable[[Any], None]) -> None:
        self._sessions.start(set_up)
        self._mail_limit.install()

    def _follow(self, login: Login) -> None:
        self._fetch = login.fetch
        if login.can_change() and not self._keeps_login:
            before_each_session(self._using, lambda settings: _replace_login(settings, login.fetch()))

    def _log_in(self, parameters: Mapping[str, str]) -> None:
        database = connections[self._using]
        if database.vendor != "postgresql":
            raise TypeError(f"Django database {self._using!r} does not use a PostgreSQL ENGINE")
        self._sessions.has_pool |= bool(database.settings_dict["OPTIONS"].get("pool"))
        self._mail_limit.login = (self._fetch or (lambda: parameters)) if parameters else None
        if parameters:
            close_with_pool(database)
            if options := database.settings_dict["OPTIONS"].get("pool"):
                self._pool = JobPool(database, options)
            self._adapt(database.settings_dict, parameters)
        # Import the project only after the login is set, since an import may run a query.
        _import_project()
        self._sessions.listen()

    def _connect(self, parameters: Mapping[str, str]) -> Connection:
        self._log_in(parameters)
        database = connections[self._using]
        if database.connection:
            # An import or a test has already opened a connection, perhaps before Tailcar's receiver of `connection_created` was
            # registered. Call that receiver now, so that the connection gets Tailcar's timeouts.
            self._sessions.adopt(database)
        _open(database)
        return DjangoConnection(database)

    def _try_login(self, parameters: Callable[[], Mapping[str, str]]) -> None:
        copy = direct_copy(connections[self._using])
        raw = copy.get_new_connection(copy.get_connection_params())
        close_and_wait(raw, raw.close)

    def _needs_login(self) -> bool:
        if self._pool and not self._sessions.is_in_main_thread():
            return not self._pool.is_connected()
        database = connections[self._using]
        return database.connection is None or is_obsolete(database) or not database.is_usable()

    @contextmanager
    def _around_job(self) -> Iterator[None]:
        with _keeping_caches(self._caches), restoring_tenant(connections[self._using]):
            yield

    def _begin_external(self) -> None:
        self._refresh_connections()
        if self._pool and not self._sessions.is_in_main_thread():
            self._pool.join(connections[self._using])

    def _refresh_connections(self) -> None:
        watch_errors(connections[self._using])
        close_old_connections()

    def _run_external(self, handler: Handler, job: Job[Any], loop: Awaiter) -> None:
        try:
            if inspect.isawaitable(returned := handler(job)):
                if loop.caller:
                    run_with_orm_in_caller(returned, loop, loop.caller)
                else:
                    loop.run(self._with_fresh_orm_thread(returned))
        except Exception as error:
            # A job loses no attempt if its error is marked as an outage of the outbox's database. Tailcar marks errors in Django's
            # error wrapper, but psycopg's own methods, such as `copy`, bypass that. So check here too.
            mark_if_broken(error, connections[self._using])
            raise

    async def _with_fresh_orm_thread(self, handler: Awaitable[object]) -> None:
        """Awaits `handler`, after refreshing the separate thread in which Django's async ORM runs its queries."""

        def refresh() -> None:
            # The previous job's tenant is undone only now, since a stopped handler's query may have kept that thread busy.
            self._of_orm_thread.close()
            self._of_orm_thread.enter_context(restoring_tenant(connections[self._using]))
            self._refresh_connections()

        await sync_to_async(refresh)()
        await handler

    def _end_job(self) -> None:
        self._sessions.close(only_obsolete=True)

    def _close_sessions(self) -> None:
        self._sessions.close(only_obsolete=False)

    def _test_parameters(self) -> Mapping[str, str]:
        database = connections[self._using]
        if database.in_atomic_block:
            raise Error("a consumer commits, so its test needs `django_db(transaction=True)`")
        if asyncio._get_running_loop():
            # Django refuses to connect in the thread of an async test.
            with ThreadPoolExecutor(1) as thread:
                parameters = thread.submit(self._test_parameters)
                thread.submit(connections.close_all)
            return parameters.result()
        database.ensure_connection()
        return address_and_user(database.connection.info)

    def _adapt(self, settings: dict[str, Any], parameters: Mapping[str, str]) -> None:
        if self._own_options is None:
            replaced = {"pool"} if self._keeps_login else REPLACED
            self._own_options = {name: value for name, value in settings["OPTIONS"].items() if name not in replaced}
        if not self._keeps_login:
            _replace_login(settings, parameters)
        options = self._own_options | {name: value for name, value in parameters.items() if name not in SETTINGS}
        # Combine Tailcar's startup options, such as timeouts, with those in the service's settings, which may set its search path.
        options["options"] = " ".join(each.get("options", "") for each in (parameters, self._own_options)).strip()
        settings.update(OPTIONS=options, AUTOCOMMIT=True)
        # A session that is kept between jobs may have been cut meanwhile. With health checks, Django replaces it at the first
        # query.
        settings["CONN_HEALTH_CHECKS"] = True


@contextmanager
def _keeping_caches(kept: threading.local) -> Iterator[None]:
    """Carries Django's cache backends, which it keeps in a context variable, to this thread's next job, or each would reconnect."""
    current = vars(caches)["_connections"]
    # A test that overrides the setting CACHES replaces `current`.
    backends = vars(kept).setdefault(current, {})
    for alias, backend in backends.items():
        caches[alias] = backend
    try:
        yield
    finally:
        backends.update({alias: caches[alias] for alias in caches if hasattr(current, alias)})


def _replace_login(settings: dict[str, Any], parameters: Mapping[str, str]) -> None:
    settings.update({setting: parameters.get(name, "") for name, setting in SETTINGS.items()})


@cache
def _import_project() -> None:
    """Runs Django's system checks for their side effect, and ignores what they find.

    The checks import the URLs, and so the views, and the signal receivers that only those import. If that raises, no task may run,
    since it would succeed without the rows of those receivers.
    """
    checks.run_checks(databases=[])


def _open(database: BaseDatabaseWrapper) -> None:
    options = database.settings_dict["OPTIONS"]
    if required := required_options(options):
        database.close()
    database.settings_dict["OPTIONS"] = options | required
    try:
        database.ensure_connection()
    finally:
        database.settings_dict["OPTIONS"] = options
