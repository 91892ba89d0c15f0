"""Writes `schema/outbox/manifest.json`, which tells the migrator whether a database is up to date, and which functions to drop.

It also writes the `SchemaHash` of template.yaml. When that changes, CloudFormation calls the migrator.
"""

import hashlib
import json
import re
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from . import sql
from .paths import MARKET_MIGRATIONS, MIGRATIONS, OUTBOX_SCHEMA, PROJECT, TEMPLATE
from .say import Failed, say

SIGNATURES = PROJECT / "shared/tailcar/src/database/script/signatures.sql"


def write(server: dict[str, Any], database: str) -> None:
    file, text = OUTBOX_SCHEMA / "manifest.json", _expected(server, database)
    if file.read_text() != text:  # Any write makes Cargo compile the crates again.
        file.write_text(text)
    say(f"  schema/ is at revision {json.loads(text)['number']}")
    TEMPLATE.write_text(re.sub(r"(?m)^( +SchemaHash: )\S+$", rf"\g<1>{schema_hash()}", TEMPLATE.read_text()))


def check(server: dict[str, Any], database: str) -> None:
    if (OUTBOX_SCHEMA / "manifest.json").read_text() != _expected(server, database):
        raise Failed("schema/outbox/manifest.json is out of date, so no database would get the change; run `make prepare`")


def schema_hash() -> str:
    """Depends on everything that the market's migrator installs."""
    return _digest([*_outbox_files(), *MARKET_MIGRATIONS.glob("*.sql")])


def _expected(server: dict[str, Any], database: str) -> str:
    former, digest = json.loads((OUTBOX_SCHEMA / "manifest.json").read_text()), _digest(_outbox_files())
    signatures = sql.execute(server, f"set search_path = tailcar_outbox; {SIGNATURES.read_text()}", database)
    manifest = {
        "number": former["number"] + (former["digest"] != digest),
        "digest": digest,
        "triggers_digest": _digest([OUTBOX_SCHEMA / "triggers.sql"]),
        "signatures": sorted(signature for _, signature in signatures),
    }
    return json.dumps(manifest, indent=2) + "\n"


def _outbox_files() -> list[Path]:
    return [*MIGRATIONS.glob("*.sql"), *(OUTBOX_SCHEMA / "functions").rglob("*.sql"), OUTBOX_SCHEMA / "triggers.sql"]


def _digest(files: Iterable[Path]) -> str:
    contents = sorted(f"{file.name}\0{file.read_text('utf-8')}\0" for file in files)
    return hashlib.sha256("".join(contents).encode()).hexdigest()[:16]
