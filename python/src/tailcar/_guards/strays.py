"""Refuses stray writes: those that an ORM sends to the job's database through another connection than the job's transaction.

They would commit by themselves, so each retry would repeat them.
"""

import re
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from typing import Any, NamedTuple

from .._errors import Permanent
from . import owner as _owner

# Comments, strings and quoted names may contain any word.
NOT_CODE = re.compile(r"""--[^\n]*|/\*.*?\*/|'[^']*'|"[^"]*\"""", re.DOTALL)
# A command begins a statement, or follows a parenthesis of WITH. So the UPDATE of a locking read is not one.
WRITE = re.compile(
    r"(^|[;()])\s*(insert\s+into|delete\s+from|merge\s+into|update\s+[^;]*?\bset)\b|(^|;)\s*truncate\b", re.IGNORECASE
)
OUTBOX_WRITE = re.compile(r"tailcar_outbox\.tailcar_(try_enqueue|enqueue|write|publish|cancel|reschedule)")
REFUSED = (
    "the handler tried to write through {}, outside its job's transaction, so a retry would repeat the write: "
    "write through the job's own connection, or allow it in `with tailcar.outside_transaction():`"
)


class Identity(NamedTuple):
    """Tells databases apart. An address cannot, since a replica, a pooler or a second name for the host changes it."""

    name: str
    cluster: str | None
    """The cluster's system identifier, which is the same on a physical replica. It is `None` if this user may not read it."""

    @classmethod
    def read(cls, cursor: Any) -> "Identity":
        with closing(cursor):
            cursor.execute("select current_database(), has_function_privilege('pg_control_system()', 'execute')")
            name, may_read = cursor.fetchone()
            if may_read:
                cursor.execute("select system_identifier::text from pg_control_system()")
            return cls(name, cursor.fetchone()[0] if may_read else None)

    def differs_from(self, other: "Identity") -> bool:
        return self.name != other.name or (None not in (self.cluster, other.cluster) and self.cluster != other.cluster)


class Lent(NamedTuple):
    database: Identity
    django: object = None
    """Django's connection, if the job's transaction is on it."""


@contextmanager
def outside_transaction() -> Iterator[None]:
    """Allows writes that commit by themselves within the block, such as a job's progress. A retry repeats them.

    Otherwise Tailcar refuses a `transaction` handler's writes through another connection to its job's database, and an enqueue in
    Django that cannot join the open transaction. The handler's own `db` stays in the job's transaction.
    """
    token = _owner.is_outside.set(True)
    try:
        yield
    finally:
        _owner.is_outside.reset(token)


@contextmanager
def refusing(lent: Lent) -> Iterator[None]:
    attempt = _owner.current() or _owner.Owner()
    attempt.lent = lent
    try:
        yield
    finally:
        attempt.lent = None


def is_write(statement: str) -> bool:
    return bool(WRITE.search(NOT_CODE.sub(" ", statement)))


def check(attempt: _owner.Owner, statement: str, identity: Callable[[], Identity], way: str) -> None:
    """Raises if `statement`, which is about to run on a connection other than the job's, is a stray write."""
    if not (lent := attempt.lent) or _owner.is_outside.get():
        return
    if (is_write(statement) or OUTBOX_WRITE.search(statement)) and not identity().differs_from(lent.database):
        raise attempt.refuse(Permanent("OUTSIDE_TRANSACTION", REFUSED.format(way)))
