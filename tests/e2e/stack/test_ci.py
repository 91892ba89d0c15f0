"""`.ci/run`, with stand-ins for make and cargo."""

import os
import shutil
import subprocess

import pytest

from tools.stack.paths import PROJECT

STAND_IN = """#!/bin/sh
case "$1" in
    "$FAILS") echo "$1 has failed"; exit 3;;
    "$HANGS") exec sleep 600;;
esac
"""


@pytest.fixture
def run(tmp_path):
    root = tmp_path / "clone"
    for folder in (".ci", "target/debug"):
        (root / folder).mkdir(parents=True)
    shutil.copy(PROJECT / ".ci/run", root / ".ci")
    for name in ("install", "make", "cargo"):
        (root / ".ci" / name).write_text(STAND_IN)
        (root / ".ci" / name).chmod(0o755)

    def run(fails="none", hangs="none"):
        environment = {"PATH": f"{root}/.ci:{os.environ['PATH']}", "FAILS": fails, "HANGS": hangs}
        return subprocess.run(root / ".ci/run", env=environment, stdout=subprocess.PIPE, text=True, timeout=120, check=False)

    return run


def test_run_begins_with_the_quick_checks_and_says_what_it_skips(run):
    ended = run()
    assert ended.returncode == 0
    assert ended.stdout.startswith("== make check-quick\n")
    for words in ("== skipped: ", "make proofs took", "make compat-quick took"):
        assert words in ended.stdout


@pytest.mark.parametrize(("fails", "hangs"), [("test", "check"), ("check", "test"), ("proofs", "none"), ("compat-quick", "none")])
def test_failure_of_either_sequence_ends_the_run(run, fails, hangs):
    ended = run(fails, hangs)
    assert ended.returncode == 3
    assert f"{fails} has failed" in ended.stdout
    assert ended.stdout.splitlines()[-1] == f"== make {fails} FAILED"
