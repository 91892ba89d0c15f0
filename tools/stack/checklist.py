"""`make test-all`: runs each step that has not passed yet, and ends with a table of all results and their commits.

A later edit discards no result: the contributor decides what to repeat. `--outdated` repeats each step that did not pass on
exactly the present commit.
"""

import argparse
import fcntl
import os
import re
import subprocess
import sys
from dataclasses import asdict
from datetime import timedelta
from pathlib import Path

from . import state
from .runner import Result, Runner, log_of
from .say import say

RECORD = Path(".tailcar/test-all.json")
ROW = "{:24} {:12} {:10} {:>8} {:>7}  {}"
UNCOMMITTED = "+"


class Record:
    """The last result of each step, and its commit. Runs with other variables are kept apart, since `ONLY` tests less."""

    def __init__(self) -> None:
        names = sorted(set(re.findall(r"([A-Z_]+)=", Path("Makefile").read_text())) - {"AT_ONCE", "TARGETS"})
        self._variables = "".join(f" {name}={os.environ[name]}" for name in names if os.environ.get(name))
        try:
            self._entries = {key: (Result(**result), str(commit)) for key, (result, commit) in state.load(RECORD).items()}
        except (AttributeError, TypeError, ValueError):
            say(f"{RECORD} cannot be read, so every target runs")
            self._entries = {}

    def put(self, result: Result, commit: str) -> None:
        if result.outcome != "interrupted" or not self.passed_at(result.step):
            self._entries[result.step + self._variables] = result, commit
            state.save({key: (asdict(each), at) for key, (each, at) in self._entries.items()}, RECORD)

    def passed_at(self, step: str) -> str | None:
        result, commit = self._entries.get(step + self._variables, (None, None))
        return commit if result and result.outcome == "passed" else None

    def row(self, step: str) -> str:
        result, commit = self._entries.get(step + self._variables, (None, None))
        if not result:
            return ROW.format(step, "not run", "", "", "", "")
        remark = "" if result.outcome == "passed" else f"see {log_of(step)}"
        return ROW.format(step, result.outcome, commit, str(timedelta(seconds=result.seconds)), result.cpu_seconds, remark)


def main(steps: list[str], *, outdated: bool) -> int:
    record, runner, commit = Record(), Runner(), _commit()

    def is_due(step: str) -> bool:
        passed_at = record.passed_at(step)
        return not passed_at or (outdated and (passed_at != commit or commit.endswith(UNCOMMITTED)))

    for result in runner.run(filter(is_due, steps)):
        # If the files have changed during the run, the step may have tested no commit at all.
        record.put(result, commit if _commit() == commit else commit.removesuffix(UNCOMMITTED) + UNCOMMITTED)
        result.show()
    for line in ("", ROW.format("target", "result", "commit", "time", "CPU s", ""), *map(record.row, steps)):
        print(line.rstrip())
    print(f'\nThis is {_commit()}. To repeat the targets that a change can affect: make test-outdated TARGETS="compat chaos"')
    return int(runner.is_stopped or not all(map(record.passed_at, steps)))


def _commit() -> str:
    commit = subprocess.check_output(["git", "rev-parse", "HEAD"], text=True)[:8]
    return commit + UNCOMMITTED if subprocess.check_output(["git", "status", "--porcelain"]) else commit


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--outdated", action="store_true")
    parser.add_argument("--targets", type=str.split, default=[], help="only the steps of these targets")
    parser.add_argument("steps", nargs="+")
    asked = parser.parse_args()
    by_target = {step.split()[0]: step for step in asked.steps}
    if unknown := set(asked.targets) - by_target.keys():
        sys.exit(f"`make test-all` does not have {', '.join(sorted(unknown))}. It has {', '.join(by_target)}.")
    chosen = [step for target, step in by_target.items() if target in asked.targets] or asked.steps
    RECORD.parent.mkdir(exist_ok=True)
    with RECORD.with_suffix(".lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit("`make test-all` is already running in this checkout")
        sys.exit(main(chosen, outdated=asked.outdated))
