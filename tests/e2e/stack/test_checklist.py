"""`make test-all` continues a run, but never counts a pass of other files or of fewer tests."""

import os
import re
import subprocess
import sys

import pytest

from e2e.support.programs import running, until
from tools.stack.checklist import RECORD
from tools.stack.paths import PROJECT

COMMAND = [sys.executable, "-m", "tools.stack.checklist", "first", "second N=1", "third"]
MAKEFILE = """
first third: ## (ONLY="words")
\t@echo ran $@
second:
\t@echo ran $@$(N); exec $(SECOND)
"""
COMMIT = "git -c user.name=Test -c user.email=test@example.com commit --quiet --allow-empty --message=Change"


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(PROJECT))
    (tmp_path / "Makefile").write_text(MAKEFILE)
    subprocess.check_call(f"echo .tailcar >.gitignore; git init --quiet; git add .; {COMMIT}; touch untracked", shell=True)


def results(printed):
    return re.findall(r"(?m)^(?:first|second N=1|third) +(\D+?)(?: +\d:\d\d:\d\d)?$", printed)


def run(second, **variables):
    ended = subprocess.run(COMMAND, env=os.environ | variables | {"SECOND": second}, stdout=subprocess.PIPE, text=True, check=False)
    return ended.returncode, re.findall(r"ran (\w+)", ended.stdout), results(ended.stdout)


def test_only_the_failed_target_runs_again_and_a_complete_run_is_not_continued():
    assert run("false") == (1, ["first", "second1", "third"], ["passed", "FAILED", "passed"])
    assert run("false") == (1, ["second1"], ["passed earlier", "FAILED", "passed earlier"])
    assert run("true") == (0, ["second1"], ["passed earlier", "passed", "passed earlier"])
    assert run("true") == (0, ["first", "second1", "third"], ["passed"] * 3)


def test_interrupted_run_has_its_table_and_is_continued():
    with running(COMMAND, env=os.environ | {"SECOND": "sleep 600"}) as (process, log):
        until(lambda: "ran second" in log.read_text())
        process.terminate()
        assert (process.wait(60), results(log.read_text())) == (1, ["passed", "interrupted", "not run"])
    assert run("true")[:2] == (0, ["second1", "third"])


@pytest.mark.parametrize(
    "change", [COMMIT, "echo >>Makefile", "echo >>untracked", f": >{RECORD}"], ids=["commit", "edit", "untracked", "record"]
)
def test_any_change_starts_over(change):
    run("false")
    subprocess.check_call(change, shell=True)
    assert run("true")[2] == ["passed"] * 3


def test_pass_of_some_tests_does_not_count_for_all():
    run("false", ONLY="few")
    assert run("true")[2] == ["passed"] * 3
