"""The runner as `make test-all` uses it: each run tests everything, and goes on after a failure."""

import os
import re
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from e2e.support import pages
from e2e.support.programs import running, until
from tools.stack.paths import PROJECT

STEPS = ["compat", "faults N=1", "test-slow"]
COMMAND = [sys.executable, "-m", "tools.stack.runner", "--keep-going", *STEPS]
ALL = ["compat", "faults1", "test-slow"]
MAKEFILE = """
compat test-slow:
\t@echo ran $@; touch .tailcar/$@
faults:
\t@echo ran $@$(N); sh -c "$$FAULTS"
"""


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(PROJECT))
    monkeypatch.delenv("STEPS_AT_ONCE", raising=False)
    pages.write(tmp_path, {"Makefile": MAKEFILE})


def results(printed):
    outcomes = dict(re.findall(r"(?m)^== make (.*) (\w+) after ", printed))
    return [outcomes.get(step, "not run") for step in STEPS]


def run(**variables):
    ended = subprocess.run(COMMAND, env=os.environ | variables, stdout=subprocess.PIPE, text=True, check=False)
    return ended.returncode, sorted(re.findall(r"(?m)^ran (\S+)", ended.stdout)), results(ended.stdout)


def test_failure_fails_the_run_but_stops_no_other_target():
    assert run(FAULTS="false", STEPS_AT_ONCE="1") == (1, ALL, ["passed", "FAILED", "passed"])


def test_earlier_pass_does_not_count():
    assert [run(), run()] == [(0, ALL, ["passed"] * 3)] * 2


def test_targets_run_side_by_side():
    assert run(FAULTS="timeout 60 sh -c 'until [ -e .tailcar/test-slow ]; do sleep 0.05; done'")[0] == 0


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


def test_table_has_the_cpu_seconds_of_grandchildren():
    burn = f"{sys.executable} -c 'import time\nwhile time.process_time() < 0.6: pass'"
    printed = subprocess.check_output(COMMAND, env=os.environ | {"FAULTS": burn}, text=True)
    assert re.search(r"faults N=1 passed after [\d:]+, [1-9]\d* CPU s", printed)


def test_interrupted_run_fails_leaves_no_process_and_has_its_table():
    pid = Path(".tailcar/pid")
    hanging = {"FAULTS": f"echo $$ >{pid}; exec sleep 600", "STEPS_AT_ONCE": "1"}
    with running(COMMAND, env=os.environ | hanging) as (process, log):
        grandchild = psutil.Process(int(until(lambda: pid.exists() and pid.read_text())))
        process.terminate()
        assert (process.wait(60), results(log.read_text())) == (1, ["passed", "interrupted", "not run"])
    assert not grandchild.is_running() or grandchild.status() == psutil.STATUS_ZOMBIE
