"""Warns of stray writes: those that an ORM makes through another connection while a handler holds its job's transaction.

They commit by themselves, so a retry repeats them. A handler may want that, as for its progress, so they are not refused.
"""

import logging
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from ._handler import Handler

log = logging.getLogger("tailcar")

WRITE = re.compile(r"\s*(insert|update|delete|merge)\b", re.IGNORECASE)
ENQUEUE = re.compile(r"tailcar_outbox\.tailcar_(try_enqueue|enqueue|write|publish)")


@dataclass(frozen=True)
class Watch:
    handler: Handler
    lent: object

    def notice(self, cursor: object, statement: object, way: str, remedy: str) -> None:
        """Takes each statement that another connection has run. Warns once for each handler and way."""
        # The server's tag is right also if the statement begins with a comment or with WITH.
        is_write = WRITE.match(getattr(cursor, "statusmessage", None) or str(statement)) or ENQUEUE.search(str(statement))
        if is_write and way not in self.handler.warned_of:
            self.handler.warned_of.add(way)
            text = "%s wrote through %s, outside its job's transaction, so a retry writes that again: %s"
            log.warning(text, self.handler, way, remedy, extra={"job.type": self.handler.job_type.name})


# No context variable, which the handler's threads would not see.
_watches: list[Watch] = []


@contextmanager
def watching(handler: Handler, lent: object) -> Iterator[None]:
    _watches.append(watch := Watch(handler, lent))
    try:
        yield
    finally:
        _watches.remove(watch)


def current() -> Watch | None:
    return next(reversed(_watches), None)
