"""`make test-all`: runs each step that has not passed yet, and ends with a table of all results.

An edit discards no result. The table says which ones it may have outdated, and `--outdated` runs those too. The exit code is
0 only if every step has passed and none is outdated.
"""

import argparse
import fcntl
import os
import re
import sys
import time
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from datetime import timedelta
from pathlib import Path

from . import state
from .inputs import Snapshot
from .runner import Result, Runner, log_of
from .say import say

RECORD = Path(".tailcar/test-all.json")
ROW = "{:24} {:12} {:10} {:>8} {:>7}  {}"


@dataclass(frozen=True)
class Entry:
    result: Result
    files: Snapshot
    """The files when the step started, so that an edit during its run outdates it too."""

    def outdated_by(self, now: Snapshot) -> list[str]:
        return self.files.changed_inputs(self.result.step.split()[0], now)


class Record:
    """The last result of each step. Runs with other variables are kept apart, since `ONLY` and its like test less."""

    def __init__(self) -> None:
        names = sorted(set(re.findall(r"([A-Z_]+)=", Path("Makefile").read_text())) - {"AT_ONCE"})
        self._variables = "".join(f" {name}={os.environ[name]}" for name in names if os.environ.get(name))
        try:
            stored = state.load(RECORD).items()
            self._entries = {key: Entry(Result(**each["result"]), Snapshot(**each["files"])) for key, each in stored}
        except (AttributeError, LookupError, TypeError, ValueError):
            say(f"{RECORD} cannot be read, so every target runs")
            self._entries = {}

    def get(self, step: str) -> Entry | None:
        return self._entries.get(step + self._variables)

    def put(self, entry: Entry) -> None:
        step = entry.result.step
        if entry.result.outcome != "interrupted" or not self.get(step):
            self._entries[step + self._variables] = entry
            state.save({key: asdict(each) for key, each in self._entries.items()}, RECORD)

    def not_passed(self, steps: list[str]) -> list[str]:
        return [step for step in steps if not (entry := self.get(step)) or entry.result.outcome != "passed"]

    def outdated(self, steps: list[str]) -> list[str]:
        now = Snapshot.take()
        return [step for step in steps if (entry := self.get(step)) and entry.result.outcome == "passed" and entry.outdated_by(now)]


def main(steps: list[str], *, outdated: bool) -> int:
    record, started = Record(), time.monotonic()
    due = record.not_passed(steps) + (record.outdated(steps) if outdated else [])
    _run(sorted(set(due), key=steps.index), record)
    _print_table(steps, record)
    print(f"\nThis run took {timedelta(seconds=round(time.monotonic() - started))}. To start over, delete {RECORD}.")
    if not_passed := record.not_passed(steps):
        print("`make test-all` runs what has not passed.")
    if still_outdated := record.outdated(steps):
        print("`make test-outdated` also runs what is outdated.")
    return int(bool(not_passed or still_outdated))


def _run(steps: list[str], record: Record) -> None:
    files: dict[str, Snapshot] = {}

    def starting() -> Iterator[str]:
        for step in steps:
            files[step] = Snapshot.take()
            yield step

    for result in Runner().run(starting()):
        record.put(Entry(result, files[result.step]))
        result.show()


def _print_table(steps: list[str], record: Record) -> None:
    now = Snapshot.take()
    print("\n" + ROW.format("target", "result", "commit", "time", "CPU s", "").rstrip())
    for step in steps:
        cells = _cells(entry, now) if (entry := record.get(step)) else ["not run", "", "", "", ""]
        print(ROW.format(step, *map(str, cells)).rstrip())
    print(ROW.format("all", "", "", "", sum(entry.result.cpu_seconds for entry in map(record.get, steps) if entry), "").rstrip())


def _cells(entry: Entry, now: Snapshot) -> list[object]:
    result, remark = entry.result, ""
    if result.outcome != "passed":
        remark = f"see {log_of(result.step)}"
    elif changed := entry.outdated_by(now):
        remark = f"outdated by {changed[0]}" + (f" and {len(changed) - 1} more" if changed[1:] else "")
    return [result.outcome, entry.files, timedelta(seconds=result.seconds), result.cpu_seconds, remark]


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--outdated", action="store_true")
    parser.add_argument("steps", nargs="+")
    asked = parser.parse_args()
    RECORD.parent.mkdir(exist_ok=True)
    with RECORD.with_suffix(".lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit("`make test-all` is already running in this checkout")
        sys.exit(main(asked.steps, outdated=asked.outdated))
