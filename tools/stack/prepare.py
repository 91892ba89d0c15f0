"""Checks every statement of the workspace against a real database, without sqlx-cli.

With `SQLX_OFFLINE=false` the `query!` macros ask the database about each statement and, with
`SQLX_OFFLINE_DIR`, write the answer to `query-<sha256 of the text>.json`. The macros only run when a
crate is compiled. Clippy compiles the workspace's crates again whenever its arguments change, so each run gets
one of its own. Other builds are not affected.
"""

import json
import os
import shutil
import subprocess
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

from . import manifest, migrations, postgres, schema, sql
from .paths import PROJECT
from .say import Failed, say, step

COMMITTED = {"workspace": PROJECT / ".sqlx", "tailcar": PROJECT / "shared/tailcar/.sqlx"}
"""The crate `tailcar` has its own, which is packaged with it."""
WRAPPER = """#!/bin/sh
if [ "$CARGO_PKG_NAME" = tailcar ]; then
    export SQLX_OFFLINE=false SQLX_OFFLINE_DIR="$SQLX_OFFLINE_DIR/../tailcar"
fi
exec "$@"
"""
"""Overrides that crate's build script, which keeps it offline."""
CLIPPY = ["cargo", "clippy", "--workspace", "--keep-going", "--quiet"]
TARGETS = ["--all-targets", "--test=long"]
"""Each takes its own run: the first leaves out a binary with `test = false`, even if that is named too."""


def rewrite(server):
    """Updates the tables and the manifest in `schema/`, the digest in template.yaml, and `.sqlx/`."""
    with _migrated(server) as database:
        schema.write(schema.describe(server, database))
        manifest.write(server, database)
    with _described(server, "--cap-lints=warn") as fresh:
        for name, folder in COMMITTED.items():
            shutil.rmtree(folder, ignore_errors=True)
            shutil.copytree(fresh / name, folder)
            say(f"  {folder.relative_to(PROJECT)}/ holds {len(list(folder.iterdir()))} statements")


def check(server):
    """Fails if `schema/` or `.sqlx/` is out of date. Runs clippy in the same build."""
    with _migrated(server) as database:
        schema.check(schema.describe(server, database))
        manifest.check(server, database)
    with _described(server, "--deny=warnings") as fresh:
        old, new = (
            {(name, file.name): file.read_text() for name, folder in folders.items() for file in folder.glob("*.json")}
            for folders in (COMMITTED, {name: fresh / name for name in COMMITTED})
        )
    changed = [json.loads(text)["query"].strip() for _, text in sorted(old.items() ^ new.items())]
    if changed:
        raise Failed("\n\n".join(["prepared statements are out of date; run `make prepare`", *changed]))


@contextmanager
def _migrated(server):
    """Yields the name of a new database with the outbox and the market."""
    database = f"prepare_{os.getpid()}"
    try:
        sql.execute(server, f"create database {database}")
        migrations.apply(server, database)
        yield database
    finally:
        sql.execute(server, f"drop database if exists {database} with (force)")


@contextmanager
def _described(server, lints):
    """Yields a folder with the description of every statement, written by running clippy with a migrated database."""
    with _migrated(server) as database, tempfile.TemporaryDirectory(prefix="tailcar-sqlx-") as folder:
        for name in COMMITTED:
            Path(folder, name).mkdir()
        wrapper = Path(folder, "rustc-wrapper")
        wrapper.write_text(WRAPPER)
        wrapper.chmod(0o755)
        live = {
            "SQLX_OFFLINE": "false",
            "SQLX_OFFLINE_DIR": f"{folder}/workspace",
            "DATABASE_URL": postgres.url(server, database),
            "RUSTC_WRAPPER": str(wrapper),
        }
        options = [lints, f"--cfg=run_{time.time_ns()}"]
        with step("cargo clippy against a database"):
            for targets in TARGETS:
                if subprocess.call([*CLIPPY, targets, "--", *options], cwd=PROJECT, env={**os.environ, **live}) != 0:
                    raise Failed("`cargo clippy` failed, see above")
        yield Path(folder)


def packages():
    command = ["cargo", "metadata", "--format-version=1", "--no-deps", "--offline"]
    return json.loads(subprocess.run(command, cwd=PROJECT, capture_output=True, check=True).stdout)["packages"]
