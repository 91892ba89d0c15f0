"""Enters the user's `Pipeline(lifespan=…)` before a process's first job, and exits it when the process ends.

An async lifespan runs on the handlers' event loop, from its start to its end in one task, as task groups and cancel scopes demand.
A task group also ends it early if one of its tasks fails. No job starts while the lifespan is not active.
"""

import asyncio
import decimal
import inspect
import logging
from collections.abc import Callable, Iterator
from contextlib import AbstractAsyncContextManager, AbstractContextManager, ExitStack, contextmanager, suppress
from contextvars import Context, ContextVar, copy_context
from typing import Any

from .._errors import Blocked
from .failure import explain
from .loop import Loop, outliving_jobs

log = logging.getLogger("tailcar")

MakeLifespan = Callable[[], AbstractContextManager[object] | AbstractAsyncContextManager[object]]

Variables = dict[ContextVar[Any], object]

FORM = "a lifespan must take no arguments and return a context manager (use @contextmanager or @asynccontextmanager)"


class LifespanFailed(Blocked):
    """The lifespan could not be entered, or has ended early. That is no job's fault."""

    def __init__(self) -> None:
        super().__init__("the pipeline's lifespan failed")


def check(make: object) -> None:
    """Raises if `make` can be seen not to be a lifespan without calling it."""
    is_undecorated = inspect.isgeneratorfunction(make) or inspect.isasyncgenfunction(make) or inspect.iscoroutinefunction(make)
    if is_undecorated or not callable(make):
        raise TypeError(f"{FORM}, not {make!r}")


class Lifespan:
    def __init__(self, make: MakeLifespan | None, loop: Loop) -> None:
        self._make, self._loop = make, loop
        self._entered: ExitStack | None = None
        self._error: BaseException | None = None
        """Why an async lifespan has ended."""
        self.variables: Variables = {}

    def is_due(self) -> bool:
        """Whether `enter` has to be called before the next job."""
        return self._make is not None and (self._entered is None or self._error is not None)

    def enter(self) -> None:
        """Enters the lifespan unless it is active, and raises `LifespanFailed` if that fails."""
        if not (self._make and self.is_due()):
            return
        self._entered, self._error, entered = None, None, ExitStack()
        try:
            manager = self._make()
            if isinstance(manager, AbstractAsyncContextManager):
                self._loop.run(self._start(manager, entered))
            elif isinstance(manager, AbstractContextManager):
                before = copy_context()
                entered.enter_context(manager)
                self.variables = _set_since(before)
            else:
                raise TypeError(f"{FORM}, but it returned {manager!r}")
        except BaseException as error:
            raise LifespanFailed from error
        self._entered = entered

    def failure(self) -> LifespanFailed | None:
        """Returns the error if the lifespan has ended early. Any thread may call this."""
        if self._error is None:
            return None
        failure = LifespanFailed()
        failure.__cause__ = self._error
        return failure

    def require(self) -> None:
        if failure := self.failure():
            raise failure

    @contextmanager
    def excusing(self) -> Iterator[None]:
        """Blames a handler's error on the lifespan if that has ended meanwhile, and may have closed what the handler used."""
        try:
            yield
        except (Exception, asyncio.CancelledError):
            self.require()
            raise

    def exit(self) -> None:
        entered, self._entered = self._entered, None
        if entered:
            entered.close()

    async def _start(self, manager: AbstractAsyncContextManager[object], entered: ExitStack) -> None:
        begun, ending = asyncio.get_running_loop().create_future(), asyncio.Event()

        async def end() -> None:
            ending.set()
            await holder
            if error := self._error:
                raise error

        with outliving_jobs():
            holder = asyncio.create_task(self._hold(manager, begun, ending))
        try:
            await asyncio.wait([begun, holder], return_when=asyncio.FIRST_COMPLETED)
        except asyncio.CancelledError:
            holder.cancel()
            await holder
            raise
        if self._error:
            raise self._error
        entered.callback(lambda: None if holder.done() else self._loop.run(end()))

    async def _hold(self, manager: AbstractAsyncContextManager[object], begun: asyncio.Future[None], ending: asyncio.Event) -> None:
        before = copy_context()
        try:
            async with manager:
                self.variables = _set_since(before)
                begun.set_result(None)
                # Exit normally after a cancellation too, since many lifespans clean up after their `yield` without a `finally`.
                with suppress(asyncio.CancelledError):
                    await ending.wait()
                if not ending.is_set():
                    self._error = asyncio.CancelledError()
        except GeneratorExit:
            raise
        except BaseException as error:
            self._error = error
        if self._error and begun.done() and not ending.is_set():
            log.error("the pipeline's lifespan exited early: %s", explain(self._error), exc_info=self._error)


def new_context(variables: Variables) -> Context:
    """Returns the context for one attempt: a copy of the current one, with the `variables` that the lifespan has set."""
    context = copy_context()
    for variable, value in variables.items():
        context.run(variable.set, value)
    # `decimal` changes the object in its variable, instead of setting the variable.
    context.run(decimal.setcontext, context.run(decimal.getcontext).copy())
    return context


def _set_since(before: Context) -> Variables:
    return {
        variable: value for variable, value in copy_context().items() if variable not in before or before[variable] is not value
    }
