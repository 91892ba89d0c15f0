"""Makes the queries of an async handler use its job's connection.

Django's async ORM runs each query in another thread, through asgiref's `sync_to_async`, and uses that thread's connection. This
module tells asgiref which thread to use, and gives that thread the job's connection.
"""

import asyncio
import inspect
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Executor, Future, ThreadPoolExecutor, wait
from typing import Any, TypeVar

import asgiref
from asgiref.sync import SyncToAsync, ThreadSensitiveContext, sync_to_async
from django.db import InterfaceError, connections
from django.db.backends.base.base import BaseDatabaseWrapper

from .._errors import unsupported
from .._libpq.fence import GRACE_SECONDS, REVOKED
from .._running.loop import Awaiter, Loop

T = TypeVar("T")

UNFIT = "the async ORM would write outside its job's transaction"


class OrmThread(ThreadPoolExecutor):
    """The thread in which `sync_to_async` runs during one attempt.

    It uses the job's connection. An asyncio task that outlives the attempt gets an error when it queries, instead of silently using
    another connection.

    Django's usual `async_to_sync` is not used, since it would give each job a new event loop, and so break the clients that
    handlers share.
    """

    def __init__(self, database: BaseDatabaseWrapper) -> None:
        super().__init__(1, "tailcar-orm", connections.__setitem__, (database.alias, database))
        self.is_busy = True
        self._database, self._has_ended = database, False

    def submit(self, function: Callable[..., T], /, *arguments: Any, **options: Any) -> Future[T]:
        if self._has_ended:
            raise InterfaceError(REVOKED)
        return super().submit(function, *arguments, **options)

    def run(self, handler: Awaitable[object], loop: Loop) -> None:
        # Django lets only the thread in `_thread_ident` use a connection. Name this executor's thread there instead of sharing the
        # connection, so that all other threads are still refused. `DjangoConnection._lent` restores the value afterwards.
        vars(self._database)["_thread_ident"] = self.submit(threading.get_ident).result()
        # After a failure, wait only briefly for a query that is still running. After a success, wait until it has ended.
        patience: float | None = GRACE_SECONDS
        try:
            loop.run(self._serving(handler))
            patience = None
        finally:
            left = self.submit(self._leave)
            self._has_ended = True
            self.shutdown(wait=False)
            wait([left], patience)

    async def _serving(self, handler: Awaitable[object]) -> None:
        _route_to(self)
        if await sync_to_async(connections.__getitem__)(self._database.alias) is not self._database:
            if inspect.iscoroutine(handler):
                handler.close()
            raise unsupported("asgiref", asgiref.__version__, UNFIT)
        # Register the same connection for the handler's async context, so that the ORM sees what the handler sets on
        # `django.db.connection`, such as a tenant.
        connections[self._database.alias] = self._database
        await handler

    def _leave(self) -> None:
        del connections[self._database.alias]
        self.is_busy = False
        connections.close_all()


def run_with_orm_in_caller(handler: Awaitable[object], loop: Awaiter, caller: Executor) -> None:
    """Runs an async handler so that its ORM queries run in `caller`, which is the job's own thread.

    By default all jobs on an event loop would take turns in one thread, and so share that thread's connections.
    """

    async def routed() -> None:
        _route_to(caller)
        await handler

    try:
        loop.run(routed())
    finally:
        # asgiref has stored the event loop, which all jobs of this process share, in a thread-local variable. Clear that, or
        # `async_to_sync` in this thread's next job would run its coroutine on that loop, and could block the other jobs.
        vars(SyncToAsync.threadlocal).clear()


def check_asgiref() -> None:
    """Raises unless the installed asgiref runs `sync_to_async` in the thread that `_route_to` has chosen."""

    async def chosen_thread() -> threading.Thread:
        _route_to(given)
        return await sync_to_async(threading.current_thread)()

    # Run the trial's event loop in another thread, since the service may have set or started a loop in this one.
    with ThreadPoolExecutor(1) as given, ThreadPoolExecutor(1) as for_loop:
        try:
            chosen = for_loop.submit(asyncio.run, chosen_thread()).result()
        except (AttributeError, TypeError) as error:
            raise unsupported("asgiref", asgiref.__version__, UNFIT) from error
        if chosen is not given.submit(threading.current_thread).result():
            raise unsupported("asgiref", asgiref.__version__, UNFIT)


def _route_to(executor: Executor) -> None:
    """Makes `sync_to_async` use `executor` in the current task, and in the tasks that it starts."""
    # asgiref picks the executor by this context variable. Never reset it, since tasks that the handler has started may outlive it,
    # and must keep using `executor`.
    context = ThreadSensitiveContext()
    SyncToAsync.thread_sensitive_context.set(context)
    SyncToAsync.context_to_thread_executor[context] = executor
