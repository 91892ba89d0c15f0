"""Runs the tests in Rust, with a temporary PostgreSQL and AWS emulator."""

import argparse
import os
import re
import subprocess
from collections.abc import Sequence

from . import servers
from .paths import PROJECT
from .say import Failed

STORE = ["--test=store", "--test=long"]
"""The binaries are named, because `--package tailcar` would select other features and compile the AWS SDK again."""

SUBJECTS = sorted(file.parent.name for file in PROJECT.glob("shared/tailcar/tests/*/mod.rs"))
"""The modules at the top of those two binaries."""


def main(*arguments: str) -> None:
    usage = "python3 -m tools.stack test [OPTION …] [-- LIBTEST'S ARGUMENTS]"
    parser = argparse.ArgumentParser(usage=usage, description=__doc__)
    part = parser.add_mutually_exclusive_group()
    part.add_argument("--test", action="append", default=[], metavar="NAME", help="only this test binary or subject of the store")
    part.add_argument("--store", action="store_true", help="only the store's tests")
    part.add_argument("--doc", action="store_true", help="what `cargo test` runs: the documentation too, but not the binary `long`")
    parser.add_argument("selection", nargs="*", help=argparse.SUPPRESS)
    asked = parser.parse_args(arguments)

    subjects = [f"{name}::" for name in asked.test if name in SUBJECTS]
    named = [f"--test={name}" for name in asked.test if name not in SUBJECTS] + (STORE if asked.store or subjects else [])
    # Beside `--tests`, cargo ignores the name of a binary, so all tests take two runs.
    runs = [named] if named or asked.doc else [["--tests"], ["--test=long"]]
    has_words = any(not argument.startswith("-") for argument in asked.selection)
    selection = asked.selection if has_words else [*asked.selection, *subjects]
    if has_words and not any(_matches_any(binaries, selection) for binaries in runs):
        raise Failed(f"no test matches {' '.join(selection)}")
    with servers.temporary(in_memory=True) as (now, path):
        failure = None
        for binaries in runs:
            try:
                run(binaries, selection, os.environ | servers.variables(now, path))
            except Failed as failed:
                failure = failed
    if failure:
        raise failure


def run(binaries: Sequence[str], selection: Sequence[str], environment: dict[str, str]) -> None:
    if subprocess.call(["cargo", "test", "--no-fail-fast", *binaries, "--", *selection], cwd=PROJECT, env=environment) != 0:
        raise Failed("tests failed, see above")


def _matches_any(binaries: Sequence[str], selection: Sequence[str]) -> bool:
    """Cargo reports success if a misspelt word selects no test."""
    command = ["cargo", "test", *binaries, "--", "--list", *selection]
    listed = subprocess.run(command, cwd=PROJECT, stdout=subprocess.PIPE, text=True, check=False)
    if listed.returncode != 0:
        raise Failed("the tests do not compile, see above")
    return re.search(r"(?m): test$", listed.stdout) is not None
