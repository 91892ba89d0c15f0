"""The list of the migrations' checksums, in the format of sha256sum. `make prepare` adds lines and never changes one.

A database refuses a migration that was edited after it was applied, and people deploy from main between releases.
"""

import hashlib
import re
import sys
from pathlib import Path

from .paths import MIGRATIONS
from .say import Failed

LIST = "SHA256SUMS"


def computed(folder: Path) -> dict[str, str]:
    return {file.name: hashlib.sha256(file.read_bytes()).hexdigest() for file in folder.glob("*.sql")}


def listed(folder: Path) -> dict[str, str]:
    checksums: dict[str, str] = {}
    for number, line in enumerate((folder / LIST).read_text("utf-8-sig", "replace").splitlines(), start=1):
        found = re.fullmatch(r"([0-9a-f]{64})  (.+\.sql)", line.strip())
        if found and found[2] not in checksums:
            checksums[found[2]] = found[1]
        elif line.strip():
            raise Failed(f"{folder / LIST}:{number}: expected a checksum, two spaces and a migration that no other line names")
    return checksums


def add_new(folder: Path) -> None:
    checksums = computed(folder) | listed(folder)
    text = "".join(f"{checksum}  {name}\n" for name, checksum in sorted(checksums.items()))
    if text.encode() != (folder / LIST).read_bytes():  # any write to the folder makes Cargo compile the crates again
        (folder / LIST).write_bytes(text.encode())


def problems(folder: Path) -> list[str]:
    actual, expected = computed(folder), listed(folder)
    advice = f"restore it and add a new migration. If it has never been on main, delete its line in {LIST} instead"
    return [
        *(f"{name} was edited or removed: {advice}" for name in expected if actual.get(name) != expected[name]),
        *(f"{name} is not in {LIST}: run `make prepare`" for name in sorted(actual.keys() - expected.keys())),
    ]


if __name__ == "__main__":
    try:
        add_new(MIGRATIONS)
        sys.exit("\n".join(problems(MIGRATIONS)) or 0)
    except (Failed, OSError) as error:
        sys.exit(str(error))
