"""Dumps of databases that each release's own binaries have left, with work in every state.

They let `test_stored.py` upgrade from every release without building one. The first `make compat` after a release writes that
release's dumps to `databases/`. They are committed, and never change.
"""

import gzip
import re
import subprocess
from pathlib import Path
from typing import Any

from e2e.support.release import Release
from tools.stack import postgres, sql
from tools.stack.servers import DATABASE

NOT_RESTORED = re.compile(r"(?m)^(\\|SET transaction_timeout|(CREATE|ALTER) ROLE postgres\b).*\n")
"""Commands of psql, a setting that older servers lack, and the superuser, which every server has."""


def keep(release: Release, program: str, server: dict[str, Any]) -> None:
    """Writes the dump of this release and program, with the server's roles, unless there is one."""
    if not (file := _file(release, program)).exists():
        dumps = (["pg_dumpall", "--roles-only", "--no-role-passwords"], ["pg_dump", "--rows-per-insert=100"])
        database = f"--dbname={postgres.url(server, DATABASE)}"
        text = "".join(subprocess.check_output([postgres.programs() / name, database, *more], text=True) for name, *more in dumps)
        file.write_bytes(gzip.compress(NOT_RESTORED.sub("", text).encode(), mtime=0))


def restore(release: Release, program: str, server: dict[str, Any]) -> None:
    file = _file(release, program)
    assert file.exists(), f"run `make compat ONLY={release.commit}`, and commit {file}"
    sql.execute(server, gzip.decompress(file.read_bytes()).decode(), DATABASE)


def _file(release: Release, program: str) -> Path:
    return Path(__file__).with_name("databases") / f"{release.commit}-{program}.sql.gz"
