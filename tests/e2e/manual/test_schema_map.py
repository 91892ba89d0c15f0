"""schema/README.md names what the schema has."""

import re

from tools.stack.paths import PROJECT

OUTBOX = PROJECT / "schema/outbox"
MAP = (PROJECT / "schema/README.md").read_text()


def column(heading, number):
    """The names in one column of the table under `heading`."""
    section = MAP.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return {name for row in re.findall(r"(?m)^\|(.*)", section) for name in re.findall(r"`(\w+)/?`", row.split("|")[number])}


def test_map_lists_exactly_the_functions_that_users_may_call():
    assert column("What you may call", 1) == {file.stem for file in (OUTBOX / "functions/api").iterdir()}


def test_map_lists_each_folder():
    assert {"api", *column("The other folders", 0)} == {folder.name for folder in (OUTBOX / "functions").iterdir()}


def test_map_lists_each_trigger():
    triggers = (OUTBOX / "triggers.sql").read_text()
    assert column("Triggers", 0) == set(re.findall(r"(?m)^create (?:constraint )?trigger (\w+)", triggers))


def test_functions_and_tables_in_the_map_exist():
    assert set(re.findall(r"`(tailcar_\w+)", MAP)) - {file.stem for file in OUTBOX.rglob("*.sql")} <= column("Triggers", 0)
