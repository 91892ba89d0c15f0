"""Chooses the PostgreSQL driver, psycopg 3 or else psycopg2, and hides the differences between the two.

The rest of the library uses a connection through the protocol `Link`. The modules `psycopg` and `psycopg2` each implement it, with
their own way of making a handler's statements pass the fence (see `_fence`).
"""

from __future__ import annotations

import importlib
import socket
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import cache
from types import ModuleType
from typing import TYPE_CHECKING, Any, Literal, Protocol, cast

from .._errors import Error

if TYPE_CHECKING:
    from .._fence import Fence

# These are the values of libpq's `PQtransactionStatus`.
IDLE, ACTIVE, IN_TRANSACTION = 0, 1, 2
# How long a session that was closed gets to release its locks, before the next job begins.
EXIT_SECONDS = 1.0


class Link(Protocol):
    """A connection of the driver, which Tailcar uses itself and lends to one handler after another."""

    raw: Any

    def cursor(self) -> Any:
        """Returns a cursor for Tailcar's own statements, which do not pass the fence."""

    def begin(self) -> None: ...

    def end(self, how: Literal["commit", "rollback"]) -> None: ...

    def lend(self, fence: Fence) -> Any:
        """Returns a connection for a handler. It has the driver's own type, and all its statements pass `fence`."""

    def check_fence(self) -> None:
        """Raises if, with the installed version of the driver, a handler's statements could bypass the fence."""

    def reclaim(self) -> None:
        """Lets this thread use `raw` again after a handler."""

    def can_lend(self) -> bool:
        """Whether the connection can be lent again, which needs that no earlier handler can still use it."""

    def is_busy(self) -> bool:
        """Whether a stream, a copy or a pipeline is half done."""

    def is_broken(self) -> bool:
        """Whether the connection was lost, as opposed to closed on purpose."""

    def cancel(self) -> None:
        """Asks the server to stop the running statement."""


@cache
def libpq() -> ModuleType:
    """Returns the driver's module. Like Django, it prefers psycopg 3 to psycopg2."""
    for name in ("psycopg", "psycopg2"):
        with suppress(ImportError):
            return importlib.import_module(name)
    raise Error('handlers need a driver for PostgreSQL: install "psycopg[binary]"')


def connect(parameters: Mapping[str, str]) -> Link:
    raw = libpq().connect(**parameters, **required_options({}))
    raw.autocommit = True
    if hasattr(raw, "prepare_threshold"):
        # Turn psycopg 3's automatic prepared statements off, since some poolers lose them.
        raw.prepare_threshold = None
    return link(raw)


def required_options(given: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the connection options that must override those in `given`, so that the connection can be wrapped in a `Link`."""
    return dict(_support().required_options(given))


def link(raw: Any) -> Link:
    return cast(Link, _support().Link(raw))


def commits_at_once(raw: Any) -> bool:
    """Whether `raw` is open, in autocommit mode and outside a transaction. A handler may have left it otherwise."""
    return bool(not raw.closed and raw.autocommit and raw.info.transaction_status == IDLE)


def close_and_wait(raw: Any, close: Callable[[], None]) -> None:
    """Calls `close`, and waits briefly until the server has ended the session.

    libpq does not wait, so the next job could still meet this session's locks. The server closes its end of the socket only after
    it has released them all.
    """
    with suppress(OSError, libpq().Error), socket.socket(fileno=socket.dup(raw.fileno())) as shared:
        close()
        shared.settimeout(EXIT_SECONDS)
        while raw.closed and shared.recv(4096):
            pass
    close()


def _support() -> ModuleType:
    return importlib.import_module(f"{__name__}.{libpq().__name__}")
