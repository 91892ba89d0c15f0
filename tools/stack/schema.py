"""Writes each table, view and row type into `schema/` as it is after all migrations, for people to read.

It asks the catalog, since the text of pg_dump changes with its version. The comments exist only in these files, and are kept.
"""

import difflib
import re
from pathlib import Path
from typing import Any

from . import sql
from .paths import MARKET_MIGRATIONS, MIGRATIONS, PROJECT
from .say import Failed, say
from .schema_layout import break_lines

FOLDER = PROJECT / "schema"
QUERY = Path(__file__).with_suffix(".sql")
HEADER = "-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.\n"

VIEW = re.compile(r"(?im)^create (?:or replace )?view (?P<name>\w+) as\s+(?P<body>[^;]*)")
SUBJECT = re.compile(r" *(CREATE (?:UNIQUE )?\w+ \S+|CONSTRAINT \S+|\S+)")
"""The words that say what a line defines."""
NOT_FOUND = "cannot read the body of {} from its migration. Begin the line with `create`, and use no semicolon inside the body"

Files = dict[Path, str]


def describe(server: dict[str, Any], database: str) -> Files:
    """The files for a database with the outbox and the market."""
    return _objects(server, database, "tailcar_outbox", "outbox") | _objects(server, database, "public", "market")


def write(files: Files) -> None:
    for file in _generated():
        file.unlink()
    for name, text in files.items():
        (FOLDER / name).parent.mkdir(parents=True, exist_ok=True)
        (FOLDER / name).write_text(text)
    say(f"  schema/ holds {len(files)} tables, views and types")


def check(files: Files) -> None:
    written = {file.relative_to(FOLDER): file.read_text() for file in _generated()}
    differences = [
        line
        for name in sorted(written.keys() | files.keys())
        for line in difflib.unified_diff(
            written.get(name, "").splitlines(), files.get(name, "").splitlines(), f"schema/{name}", "migrations", lineterm=""
        )
    ]
    if differences:
        raise Failed("\n".join([*differences, "", "schema/ differs from what the migrations make; run `make prepare`"]))


def _objects(server: dict[str, Any], database: str, schema: str, part: str) -> Files:
    def execute(statement: str) -> Any:
        return sql.execute(server, f"set search_path = {schema}; {statement}", database)

    files: Files = {}
    as_written = []
    for folder, name, statement in (found := execute(QUERY.read_text())):
        if not folder:
            raise Failed(f"schema/ cannot show {name} yet: add its kind to {QUERY.relative_to(PROJECT)}")
        if parsed := VIEW.match(statement):
            body = _as_written(parsed)
            as_written.append(body.replace("CREATE", "CREATE OR REPLACE", 1))
        else:
            body = statement
        file = Path(part, folder, f"{name}.sql")
        files[file] = f"{files.get(file, HEADER)}\n{break_lines(_with_comments(body, FOLDER / file))};\n"
    # PostgreSQL confirms that these are the right texts, by parsing them into what it has.
    if changed := [row[1] for row in execute(";".join([*as_written, QUERY.read_text()])) if row not in found]:
        raise Failed(NOT_FOUND.format(changed[0]))
    return files


def _generated() -> list[Path]:
    return [*FOLDER.glob("*/tables/*.sql"), *FOLDER.glob("*/views/*.sql"), *FOLDER.glob("*/types/*.sql")]


def _with_comments(statement: str, file: Path) -> str:
    """Puts the comments that `file` has back above the lines that they were written for."""
    commented = re.findall(r"(?m)((?:^ *--.*\n)+)(.*)", file.read_text("utf-8") if file.exists() else "")
    comments = {subject[1]: comment for comment, line in commented if (subject := SUBJECT.match(line))}
    first, *rest = statement.split("\n")
    lines = (
        [first, *rest] if first.startswith(("CREATE TABLE", "CREATE TYPE")) else [statement]
    )  # A view's body has its migration's comments.
    return "\n".join(comments.get(SUBJECT.findall(line)[0], "") + line for line in lines)


def _as_written(parsed: re.Match[str]) -> str:
    """Takes the body of a view from its last migration.

    PostgreSQL keeps only the parsed form, which it prints without comments, and differently in each version.
    """
    history = "\n".join(file.read_text() for folder in (MIGRATIONS, MARKET_MIGRATIONS) for file in sorted(folder.glob("*.sql")))
    bodies = {found["name"]: found["body"] for found in VIEW.finditer(history)}
    if parsed["name"] not in bodies:
        raise Failed(NOT_FOUND.format(parsed["name"]))
    return f"{parsed.string[: parsed.start('body')].rstrip()}\n{bodies[parsed['name']]}"
