"""Prepares the statements that sqlx has recorded for a version, as that version's binaries would."""

import json
from pathlib import Path
from typing import Any

from pg8000.exceptions import DatabaseError

from tools.stack import sql
from tools.stack.servers import DATABASE

CRATE, WORKSPACE = "shared/tailcar/.sqlx", ".sqlx"
"""The crate's statements run on both layouts. The others need the market's tables."""

TYPES = """select typname::text, oid from pg_type where typnamespace = 'pg_catalog'::regnamespace
           union all select typname || 'array', typarray from pg_type where typnamespace = 'pg_catalog'::regnamespace"""


def broken(server: dict[str, Any], *folders: Path) -> list[str]:
    """Each statement that the database refuses, or whose result has other columns than sqlx expects."""
    recorded = [json.loads(file.read_text()) for folder in folders for file in folder.glob("*.json")]
    assert recorded, f"{folders} have no statements"
    found = []
    with sql.session(server, DATABASE) as connection:
        oids = dict(connection.run(TYPES))
        for statement in recorded:
            query, described = statement["query"], statement["describe"]
            expected = [(column["name"], oids[column["type_info"].lower()]) for column in described["columns"]]
            parameters = [oids[name.lower()] for name in described["parameters"]["Left"]]
            try:
                _, columns, _ = connection.prepare_statement(query, parameters)
            except DatabaseError as refusal:
                found.append(f"{refusal.args[0]['M']}: {query}")
            else:
                if (returned := [(column["name"], column["type_oid"]) for column in columns or ()]) != expected:
                    found.append(f"returns {returned}, not {expected}: {query}")
    return found
