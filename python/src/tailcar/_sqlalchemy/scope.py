"""Makes a scoped session, such as Flask-SQLAlchemy's `db.session`, refer to the handler's session while the handler runs."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, NamedTuple


class Lent(NamedTuple):
    session: object
    scope: object
    """The scope in which the handler began, such as its thread, task or application context."""


class Registry:
    """Replaces the registry of a `scoped_session`, so that it returns the handler's session while a handler runs.

    Tasks and application contexts that a handler starts get the handler's session too.
    """

    def __init__(self, own: Any) -> None:
        self._own = own
        self._lent: ContextVar[Lent | None] = ContextVar("lent", default=None)

    @classmethod
    def install(cls, scoped: Any) -> "Registry":
        registry = scoped.registry = scoped.registry if isinstance(scoped.registry, cls) else cls(scoped.registry)
        return registry

    @contextmanager
    def lending(self, session: object) -> Iterator[None]:
        token = self._lent.set(Lent(session, self._scope()))
        try:
            yield
        finally:
            self._lent.reset(token)

    def __call__(self) -> object:
        lent = self._lent.get()
        return lent.session if lent else self._own()

    def has(self) -> bool:
        """Whether the current scope has a session, which `scoped_session.remove` then closes.

        A scope that the handler has opened itself, such as a nested Flask application context, reports none. Otherwise the end of
        that scope would close the handler's session, and discard its rows.
        """
        lent = self._lent.get()
        return bool(lent.scope == self._scope() if lent else self._own.has())

    def clear(self) -> None:
        if not self._lent.get():
            self._own.clear()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._own, name)

    def _scope(self) -> object:
        try:
            return getattr(self._own, "scopefunc", threading.get_ident)()
        except (RuntimeError, LookupError):
            # The scope function raises when there is no current application context, task or request.
            return None
