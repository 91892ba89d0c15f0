"""psycopg 3 or else psycopg2, and what differs between them."""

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

# libpq's transaction status.
IDLE, ACTIVE, IN_TRANSACTION = 0, 1, 2
# How long a session that was closed gets to release its locks, before the next job begins.
EXIT_SECONDS = 1.0


class Link(Protocol):
    """A connection of the driver, which Tailcar uses itself and lends to one handler after another."""

    raw: Any

    def cursor(self) -> Any:
        """For Tailcar's own statements, which pass no fence."""

    def begin(self) -> None: ...

    def end(self, how: Literal["commit", "rollback"]) -> None: ...

    def lend(self, fence: Fence) -> Any:
        """A connection of the driver's own type, whose statements all pass `fence`."""

    def check_fence(self) -> None:
        """Raises if a lent connection of this version of the driver would not pass its fence."""

    def reclaim(self) -> None:
        """Lets this thread use `raw` again after a handler."""

    def can_lend(self) -> bool:
        """Whether the next handler would have it alone."""

    def is_busy(self) -> bool:
        """Whether a stream, a copy or a pipeline is half done."""

    def is_broken(self) -> bool:
        """Whether it was lost, and not closed on purpose."""

    def cancel(self) -> None:
        """Asks the server to stop the running statement."""


@cache
def libpq() -> ModuleType:
    """As Django chooses."""
    for name in ("psycopg", "psycopg2"):
        with suppress(ImportError):
            return importlib.import_module(name)
    raise Error('handlers need a driver for PostgreSQL: install "psycopg[binary]"')


def connect(parameters: Mapping[str, str]) -> Link:
    raw = libpq().connect(**parameters, **required_options({}))
    raw.autocommit = True
    if hasattr(raw, "prepare_threshold"):
        # Some poolers lose prepared statements.
        raw.prepare_threshold = None
    return link(raw)


def required_options(given: Mapping[str, Any]) -> dict[str, Any]:
    """What must replace the `given` options of a connection that is opened for `link`."""
    return dict(_support().required_options(given))


def link(raw: Any) -> Link:
    return cast(Link, _support().Link(raw))


def commits_at_once(raw: Any) -> bool:
    """A handler may have closed the connection, or left a transaction open."""
    return bool(not raw.closed and raw.autocommit and raw.info.transaction_status == IDLE)


def close_and_wait(raw: Any, close: Callable[[], None]) -> None:
    """libpq does not wait for the server, which closes its end of the socket only after it has released all locks."""
    with suppress(OSError, libpq().Error), socket.socket(fileno=socket.dup(raw.fileno())) as shared:
        close()
        shared.settimeout(EXIT_SECONDS)
        while raw.closed and shared.recv(4096):
            pass
    close()


def _support() -> ModuleType:
    return importlib.import_module(f"{__name__}.{libpq().__name__}")
