"""Installs the outbox and the market without the migrator, which cannot be compiled before its statements are prepared."""

import hashlib
from pathlib import Path
from typing import Any

from pg8000.exceptions import DatabaseError

from . import sql
from .paths import MARKET_MIGRATIONS, MIGRATIONS, OUTBOX_SCHEMA
from .say import Failed

UNDEFINED_FUNCTION = "42883"
RECORD = """
create table _sqlx_migrations (
    version bigint primary key, description text not null, installed_on timestamptz not null default now(),
    success boolean not null, checksum bytea not null, execution_time bigint not null
)"""
"""The same table that sqlx creates, so that the migrator finds nothing to do."""
DEFINED = """
select proname::text, xmin::text from pg_proc where pronamespace = 'tailcar_outbox'::regnamespace"""


def apply(server: dict[str, Any], database: str) -> None:
    """Gives an empty database the outbox and the market's tables, but no roles."""
    with sql.session(server, database) as connection:
        connection.run("create schema tailcar_outbox; set search_path = tailcar_outbox")
        _migrate(connection, MIGRATIONS)
        _create_functions(connection)
        _run(connection, OUTBOX_SCHEMA / "triggers.sql")
        manifest = (OUTBOX_SCHEMA / "manifest.json").read_text()
        connection.run(f"create function tailcar_revision() returns jsonb return $json${manifest}$json$::jsonb - 'signatures'")
        connection.run("set search_path = public")
        _migrate(connection, MARKET_MIGRATIONS)


def _migrate(connection: Any, folder: Path) -> None:
    connection.run(RECORD)
    for file in sorted(folder.glob("*.sql")):
        _run(connection, file)
        number, _, name = file.stem.partition("_")
        connection.run(
            "insert into _sqlx_migrations values (:version, :description, now(), true, :checksum, 0)",
            version=int(number),
            description=name.replace("_", " "),
            checksum=hashlib.sha384(file.read_bytes()).digest(),
        )


def _run(connection: Any, file: Path) -> None:
    try:
        connection.run(file.read_text("utf-8").replace(" index concurrently ", " index "))
    except DatabaseError as error:
        raise Failed(_refusal(file, error)) from error


def _create_functions(connection: Any) -> None:
    """Runs every file, in an order that PostgreSQL accepts."""
    waiting = sorted((OUTBOX_SCHEMA / "functions").rglob("*.sql"))
    while waiting:
        postponed = {}
        for file in waiting:
            text, before = file.read_text("utf-8"), connection.run(DEFINED)
            try:
                connection.run(text)
                connection.run(text)  # An upgrade runs it on a database that has the function.
            except DatabaseError as error:
                postponed[file] = _refusal(file, error)
                if error.args[0]["C"] != UNDEFINED_FUNCTION:
                    raise Failed(f"{postponed[file]}\nEach statement in the file must be a `CREATE OR REPLACE FUNCTION`") from error
                continue
            defined = {row[0] for row in connection.run(DEFINED) if row not in before}
            if defined != {file.stem} or not file.stem.startswith("tailcar_"):
                raise Failed(f"{file} must define only the function of its name, which must begin with tailcar_")
        if len(postponed) == len(waiting):
            raise Failed("\n".join(postponed.values()))
        waiting = list(postponed)


def _refusal(file: Path, error: DatabaseError) -> str:
    return f"PostgreSQL refused {file}: " + ". ".join(error.args[0][field] for field in "MH" if field in error.args[0])
