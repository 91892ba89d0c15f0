"""`make test-all`: runs make for each argument, such as "faults POINTS_N=1", and ends with a table of results and times.

A run that failed or was interrupted is continued by the next one with the same files and variables: that skips what has passed.
"""

import hashlib
import os
import re
import signal
import subprocess
import sys
import time
from datetime import timedelta
from pathlib import Path

from . import state
from .say import say

RECORD = Path(".tailcar/test-all.json")


class Make:
    """Lets a target stop its servers after an interruption."""

    def __init__(self) -> None:
        self.is_interrupted = False
        self._running: subprocess.Popen[bytes] | None = None
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, self._interrupt)

    def run(self, target: str) -> str:
        self._running = subprocess.Popen(["make", "--jobs=1", "--no-print-directory", *target.split()])
        has_passed = self._running.wait() == 0
        return "interrupted" if self.is_interrupted else "passed" if has_passed else "FAILED"

    def _interrupt(self, number: int, _frame: object) -> None:
        self.is_interrupted = True
        # A terminal sends the other two to every process.
        if number == signal.SIGTERM and self._running:
            self._running.terminate()


def main(targets: list[str]) -> int:
    subject, make = _subject(), Make()
    passed: dict[str, int] = _recorded().get(subject, {})
    rows: list[tuple[str, str, int | None]] = []
    for target in targets:
        if target in passed:
            say(f"== skipped: make {target} has passed with these files")
            rows.append((target, "passed earlier", passed[target]))
        elif make.is_interrupted:
            rows.append((target, "not run", None))
        else:
            say(f"== make {target}")
            started = time.monotonic()
            result = make.run(target)
            rows.append((target, result, seconds := round(time.monotonic() - started)))
            if result == "passed":
                passed[target] = seconds
                state.save({subject: passed}, RECORD)
    _print(rows)
    if passed.keys() >= set(targets):
        RECORD.unlink(missing_ok=True)
        return 0
    say(f"\nRun it again to continue. To start over, delete {RECORD}.")
    return 1


def _subject() -> str:
    """A digest of the commit, the changes to it, and the variables that choose what a target tests."""
    untracked = _git("ls-files", "-z", "--others", "--exclude-standard").split(b"\0")
    contents = [Path(os.fsdecode(name)).read_bytes() for name in untracked if os.path.isfile(name)]
    names = ["MAKEFLAGS", *re.findall(r"([A-Z_]+)=", Path("Makefile").read_text())]
    parts = [_git("rev-parse", "HEAD"), _git("diff", "--binary", "HEAD"), untracked, contents, *map(os.environ.get, names)]
    return hashlib.sha256(repr(parts).encode()).hexdigest()


def _recorded() -> dict[str, dict[str, int]]:
    try:
        return dict(state.load(RECORD))
    except ValueError:
        say(f"{RECORD} is damaged, so every target runs")
        return {}


def _git(*arguments: str) -> bytes:
    return subprocess.check_output(["git", *arguments])


def _print(rows: list[tuple[str, str, int | None]]) -> None:
    print()
    for target, result, seconds in [*rows, ("all", "", sum(row[2] or 0 for row in rows))]:
        print(f"{target:24} {result:16} {'' if seconds is None else timedelta(seconds=seconds)}".rstrip(), flush=True)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
