"""Runs SQL in the stack's PostgreSQL."""

from contextlib import closing

from pg8000.exceptions import DatabaseError, Error
from pg8000.native import Connection

from .say import Failed


def session(server, database="postgres"):
    """A connection of the superuser, for a `with` block."""
    reach = {"host": "127.0.0.1", "port": server["port"], "password": server["password"], "database": database}
    # With TLS, pg8000 would load all the system's certificates for each statement.
    return closing(Connection("postgres", timeout=60, ssl_context=False, **reach))


def execute(server, statement, database="postgres"):
    """Runs one or more statements as the superuser; returns the rows of the last one."""
    try:
        with session(server, database) as connection:
            return connection.run(statement) or []
    except DatabaseError as refused:
        raise Failed(f"PostgreSQL refused {statement.strip()[:200]}: {refused.args[0]['M']}") from refused


def with_outbox(server, statement, database):
    """Like `execute`, for statements that name the outbox's tables without their schema."""
    return execute(server, f"set search_path = public, tailcar_outbox; {statement}", database)


def accepts(server):
    try:
        return execute(server, "select 1") == [[1]]
    except (OSError, Error, Failed):
        return False
