"""Runs the tests in Rust, each on the database layout that it needs.

The store's tests get an outbox in its own schema, as users do. Those in a module `shared_only`, and all other tests, get the
market's shared layout. sqlx copies each test's database from template1, so each layout takes a server.
"""

import argparse
import json
import os
import re
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from . import migrations, postgres, servers, sql
from .paths import PROJECT
from .say import Failed

SHARED_ONLY = "shared_only::"


def main(*arguments: str) -> None:
    usage = "python3 -m tools.stack test [OPTION …] [-- LIBTEST'S ARGUMENTS]"
    parser = argparse.ArgumentParser(usage=usage, description=__doc__)
    part = parser.add_mutually_exclusive_group()
    part.add_argument("--test", action="append", metavar="NAME", help="only this test binary; can be repeated")
    part.add_argument("--store", action="store_true", help="only the store's tests")
    parser.add_argument("--doc", action="store_true", help="also the examples of the documentation")
    parser.add_argument("--shared-layout", action="store_true", help="give every test the shared layout")
    parser.add_argument("selection", nargs="*", help=argparse.SUPPRESS)
    asked = parser.parse_args(arguments)

    store, others = targets()
    chosen = [f"--test={name}" for name in asked.test or ()] or (store if asked.store else store + others)
    # This also compiles them, all at once.
    if not _names(chosen, asked.selection):
        raise Failed(f"no test matches {' '.join(asked.selection)}")
    own = [] if asked.shared_layout else [target for target in chosen if target in store]
    shared = [(rest, asked.selection)] if (rest := [target for target in chosen if target not in own]) else []
    if own:
        with own_schema() as (_, environment):
            run(own, [f"--skip={SHARED_ONLY}", *asked.selection], environment)
        # libtest cannot select the names that contain both of two words.
        names = _names(own, asked.selection)
        if any(SHARED_ONLY in name for name in names):
            shared.append((own, ["--exact", *(name for name in names if SHARED_ONLY in name)]))
    if asked.doc:
        shared.append((["--doc"], asked.selection))
    if shared:
        with servers.shared_layout() as (_, environment):
            for some, selection in shared:
                run(some, selection, environment)


def targets() -> tuple[list[str], list[str]]:
    """Cargo's options for the store's tests, and for the rest of what `cargo test` runs.

    They name each binary: `--package` would select other features, and so compile the AWS SDK again.
    """
    described = json.loads(subprocess.check_output(["cargo", "metadata", "--format-version=1", "--no-deps"], cwd=PROJECT))
    store, others = [], ["--lib"]
    for package in described["packages"]:
        for target in package["targets"] if package["id"] in described["workspace_default_members"] else ():
            kind, name = target["kind"][0], target["name"]
            # `workflow` needs features that are off by default, and the tests of `database` choose their layouts themselves.
            if not target["test"] or kind == "lib" or name == "workflow":
                continue
            if package["name"] == "tailcar" and name != "database":
                store.append(f"--{kind}={name}")
            else:
                others.append(f"--{kind}={name}")
    return store, others


@contextmanager
def own_schema() -> Iterator[tuple[dict[str, Any], dict[str, str]]]:
    """Yields temporary servers whose new databases have what `tailcar migrate` installs, and the environment of a test."""
    with servers.temporary() as (now, path):
        server, environment = now["postgres"], {**os.environ, **servers.variables(now, path)}
        _cargo(["run", "--quiet", "--bin=tailcar", "migrate"], environment | {"DATABASE_URL": postgres.url(server, "template1")})
        # So that sqlx::test installs no second outbox, and the tests' own SQL finds this one.
        migrations.record(server, "template1")
        sql.execute(server, "alter role all set search_path = public, tailcar_outbox")
        yield now, environment


def run(chosen: Sequence[str], selection: Sequence[str], environment: dict[str, str]) -> None:
    if subprocess.call(["cargo", "test", "--no-fail-fast", *chosen, "--", *selection], cwd=PROJECT, env=environment) != 0:
        raise Failed("tests failed, see above")


def _names(chosen: Sequence[str], selection: Sequence[str]) -> list[str]:
    return re.findall(r"(?m)^(\S+): test$", _cargo(["test", *chosen, "--", "--list", *selection]))


def _cargo(arguments: Sequence[str], environment: dict[str, str] | None = None) -> str:
    ended = subprocess.run(["cargo", *arguments], cwd=PROJECT, env=environment, stdout=subprocess.PIPE, text=True, check=False)
    if ended.returncode != 0:
        raise Failed(f"`cargo {arguments[0]}` failed, see above")
    return ended.stdout
