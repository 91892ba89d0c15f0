"""`make test-all` keeps what has passed with its commit, but never takes a pass of fewer tests for a pass of all."""

import os
import re
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from e2e.support import pages
from e2e.support.programs import running, until
from tools.stack.checklist import RECORD
from tools.stack.paths import PROJECT

COMMAND = [sys.executable, "-m", "tools.stack.checklist", "compat", "faults N=1", "test-adoption"]
ALL = ["compat", "faults1", "test-adoption"]
MAKEFILE = """
compat test-adoption: ## (ONLY="words")
\t@echo ran $@; touch .tailcar/$@
faults:
\t@echo ran $@$(N); sh -c "$$FAULTS"
"""
COMMIT = "git add --all; git -c user.name=Test -c user.email=test@example.com commit --quiet --allow-empty --message=Change"


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(PROJECT))
    monkeypatch.delenv("AT_ONCE", raising=False)
    pages.write(tmp_path, {"Makefile": MAKEFILE, ".gitignore": ".tailcar"})
    shell(f"git init --quiet; {COMMIT}")


def shell(script):
    return subprocess.check_output(script, shell=True, text=True)


def results(printed):
    return re.findall(r"(?m)^(?:compat|faults N=1|test-adoption) +(not run|\w+)", printed)


def run(*options, **variables):
    ended = subprocess.run([*COMMAND, *options], env=os.environ | variables, stdout=subprocess.PIPE, text=True, check=False)
    return ended.returncode, sorted(re.findall(r"(?m)^ran (\S+)", ended.stdout)), results(ended.stdout)


def test_only_the_failed_target_runs_again():
    assert run(FAULTS="false") == (1, ALL, ["passed", "FAILED", "passed"])
    assert run() == (0, ["faults1"], ["passed"] * 3)
    assert run("--outdated") == (0, [], ["passed"] * 3)


def test_targets_run_side_by_side():
    assert run(FAULTS="timeout 60 sh -c 'until [ -e .tailcar/test-adoption ]; do sleep 0.05; done'")[0] == 0


@pytest.mark.parametrize(
    ("script", "result"),
    [
        ("kill -KILL 0", "FAILED"),
        ("seq 200000 >&2", "passed"),
        ("printf '\\377' >&2", "passed"),
        ("read answer || true", "passed"),
    ],
)
def test_target_that_is_killed_fails_and_one_that_writes_much_or_reads_passes(script, result):
    assert run(FAULTS=script)[2] == ["passed", result, "passed"]


def test_child_that_keeps_the_output_open_does_not_hold_up_the_run():
    assert run(FAULTS="sleep 600 & echo $! >.tailcar/pid")[0] == 0
    psutil.Process(int(Path(".tailcar/pid").read_text())).kill()


def test_table_has_the_commit_and_the_cpu_seconds_of_grandchildren():
    burn = f"{sys.executable} -c 'import time\nwhile time.process_time() < 0.6: pass'"
    printed = subprocess.check_output(COMMAND, env=os.environ | {"FAULTS": burn}, text=True)
    assert re.search(rf"faults N=1 +passed +{shell('git rev-parse HEAD')[:8]} +[\d:]+ +[1-9]", printed)


@pytest.mark.parametrize("change", ["echo >>Makefile", "echo >'néw file'", COMMIT])
def test_targets_run_again_after_a_change_only_if_asked(change):
    run()
    shell(change)

    assert run() == (0, [], ["passed"] * 3)
    assert run("--outdated") == (0, ALL, ["passed"] * 3)


def test_only_the_named_targets_run_again_and_a_misspelt_one_is_refused():
    run()
    shell(COMMIT)
    assert run("--outdated", "--targets=faults kompat") == (1, [], [])
    assert run("--outdated", "--targets=faults") == (0, ["faults1"], ["passed"])
    assert run("--outdated")[1] == ["compat", "test-adoption"]


def test_pass_with_uncommitted_changes_is_always_outdated():
    shell("touch lib.rs")
    run()
    assert run("--outdated")[1] == ALL
    shell("rm lib.rs")
    assert run("--outdated")[1] == ALL


def test_edit_while_a_target_runs_outdates_it():
    run(FAULTS="touch lib.rs")
    shell("rm lib.rs")
    assert "faults1" in run("--outdated")[1]


def test_failure_replaces_an_earlier_pass():
    run()
    shell("touch lib.rs")
    run("--outdated", FAULTS="false")
    shell("rm lib.rs")
    assert run()[1] == ["faults1"]


def test_interrupted_run_leaves_no_process_has_its_table_and_is_continued():
    pid = Path(".tailcar/pid")
    hanging = {"FAULTS": f"echo $$ >{pid}; exec sleep 600", "AT_ONCE": "1"}
    with running(COMMAND, env=os.environ | hanging) as (process, log):
        grandchild = psutil.Process(int(until(lambda: pid.exists() and pid.read_text())))
        assert run() == (1, [], []), "a second run is refused"
        process.terminate()
        assert (process.wait(60), results(log.read_text())) == (1, ["passed", "interrupted", "not run"])
    assert not grandchild.is_running() or grandchild.status() == psutil.STATUS_ZOMBIE
    assert run()[:2] == (0, ALL[1:])


@pytest.mark.parametrize("text", ["", "[]", '{"digest": {"compat": 5}}'])
def test_unreadable_record_starts_over(text):
    pages.write(Path(), {RECORD: text})
    assert run()[:2] == (0, ALL)


def test_pass_of_some_tests_neither_counts_for_all_nor_discards_their_pass():
    assert [run(ONLY=words)[1] for words in ("few", "", "others", "")] == [ALL, ALL, ALL, []]
