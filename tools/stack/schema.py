"""Writes `schema/`: each table and function as it is after all migrations, for people to read.

It asks the catalog. pg_dump would put a column's comment far from the column, and its text changes with its version.
"""

import difflib
import re
import shutil
import textwrap
from pathlib import Path
from typing import Any

from . import sql
from .paths import MIGRATIONS, PROJECT
from .say import Failed, say

FOLDER = PROJECT / "schema"
HEADER = "-- Written by `make prepare`. To change it, add a migration.\n"
WIDTH = 120

UNQUOTED = re.compile(
    r"""^create\ (?:or\ replace\ )?(?:view|function)\ (?P<name>\w+)
        (?:\ as\n | \((?P<parameters>[^;$]*?)\)\s+(?:returns|language)\ [^;$]*?\n(?=\ *return\ ))
        (?P<body>.*?);\n""",
    re.VERBOSE | re.IGNORECASE | re.MULTILINE | re.DOTALL,
)
"""The definition of a view, or of a function whose body is a `return`."""

Files = dict[Path, str]


def describe(server: dict[str, Any], *, own: str, shared: str) -> Files:
    """The files for a database with only the outbox, and one that also has the market."""
    outbox, both = _objects(server, own, "tailcar_outbox"), _objects(server, shared, "public")
    market = {name: text for name, text in both.items() if name not in outbox}
    parts = {"outbox": outbox, "market": market}
    return {Path(part, name): text for part, objects in parts.items() for name, text in objects.items()}


def write(files: Files) -> None:
    shutil.rmtree(FOLDER, ignore_errors=True)
    for name, text in files.items():
        (FOLDER / name).parent.mkdir(parents=True, exist_ok=True)
        (FOLDER / name).write_text(text)
    say(f"  schema/ holds {len(files)} files")


def check(files: Files) -> None:
    written = {file.relative_to(FOLDER): file.read_text() for file in FOLDER.rglob("*.sql")}
    differences = [
        line
        for name in sorted(written.keys() | files.keys())
        for line in difflib.unified_diff(
            written.get(name, "").splitlines(), files.get(name, "").splitlines(), f"schema/{name}", "migrations", lineterm=""
        )
    ]
    if differences:
        raise Failed("\n".join([*differences, "", "schema/ differs from what the migrations make; run `make prepare`"]))


def _objects(server: dict[str, Any], database: str, schema: str) -> Files:
    query = f"set search_path = {schema}; {Path(__file__).with_suffix('.sql').read_text()}"
    files: Files = {}
    for folder, name, comment, statement in sql.execute(server, query, database):
        file = Path(folder, f"{name}.sql")
        head = f"{_wrap('-- ', comment)}\n" if comment else ""
        if statement.startswith("CREATE TABLE"):
            body = re.sub(r"(?m)^( +-- )(.*)", lambda found: _wrap(found[1], found[2]), statement)
        else:
            body = _as_written(statement)
        files[file] = f"{files.get(file, HEADER)}\n{head}{body};\n"
    return files


def _wrap(start: str, comment: str) -> str:
    return textwrap.fill(comment, WIDTH, initial_indent=start, subsequent_indent=start, break_on_hyphens=False)


def _as_written(statement: str) -> str:
    """Takes the body of a view or of a function without quotes from its last migration.

    PostgreSQL keeps only the parsed form of those, which it prints without comments, and differently in each version.
    """
    parsed = UNQUOTED.match(f"{statement};\n")
    if not parsed:
        return statement
    history = "".join(file.read_text() for file in sorted(MIGRATIONS.glob("*.sql")))
    bodies = {_signature(found): found["body"] for found in UNQUOTED.finditer(history)}
    if _signature(parsed) not in bodies:
        raise Failed(f"cannot find the migration that defines {parsed['name']}")
    return statement[: parsed.start("body")] + bodies[_signature(parsed)]


def _signature(definition: re.Match[str]) -> tuple[str, ...]:
    return (definition["name"], *re.findall(r"(?i)(?:^|,)\s*(?:out )?(\w+)", definition["parameters"] or ""))
