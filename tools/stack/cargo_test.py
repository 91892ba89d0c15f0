"""Runs the tests in Rust, each on the database layout that it needs.

The store's tests get an outbox in its own schema, as users do. Those in a module `shared_only`, and all other tests, get the
market's shared layout. sqlx copies each test's database from template1, so each layout takes a server.
"""

import argparse
import os
import re
import subprocess
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from . import migrations, postgres, prepare, servers, sql
from .paths import PROJECT
from .say import Failed

SHARED_ONLY = "shared_only::"


def main(*arguments: str) -> None:
    usage = "python3 -m tools.stack test [OPTION …] [-- LIBTEST'S ARGUMENTS]"
    parser = argparse.ArgumentParser(usage=usage, description=__doc__)
    part = parser.add_mutually_exclusive_group()
    part.add_argument("--test", action="append", metavar="NAME", help="only this test binary; can be repeated")
    part.add_argument("--store", action="store_true", help="only the store's tests")
    part.add_argument("--doc", action="store_true", help="all tests, and the examples of the documentation")
    parser.add_argument("--shared-layout", action="store_true", help="give every test the shared layout")
    parser.add_argument("selection", nargs="*", help=argparse.SUPPRESS)
    asked = parser.parse_args(arguments)

    store = store_targets()
    named = store if asked.store else [f"--test={name}" for name in asked.test or ()]
    left = Counter(_names(named or ["--tests"], asked.selection))
    if not left:
        raise Failed(f"no test matches {' '.join(asked.selection)}")

    own = [target for target in named or store if target in store and not asked.shared_layout]
    selection = [f"--skip={SHARED_ONLY}", *asked.selection]
    if done := _names(own, selection) if own else []:
        with own_schema() as (_, environment):
            run(own, selection, environment)

    if (left := left - Counter(done)) or asked.doc:
        # Cargo cannot leave a binary out, so its tests are skipped by name. That skips each name which contains theirs.
        skipped = [f"--skip={name}" for name in done if not any(name in other for other in left)]
        with servers.shared_layout() as (_, environment):
            run(named or ([] if asked.doc else ["--tests"]), [*skipped, *asked.selection], environment)


def store_targets() -> list[str]:
    """Names each binary: `--package tailcar` would select other features, and so compile the AWS SDK again."""
    (crate,) = (package for package in prepare.packages() if package["name"] == "tailcar")
    names = {target["name"] for target in crate["targets"] if target["kind"] == ["test"]}
    # The tests of `database` choose their layouts themselves, and `workflow` needs features that are off by default.
    return [f"--test={name}" for name in sorted(names - {"database", "workflow"})]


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
