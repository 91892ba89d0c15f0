"""Runs make for several steps side by side, and measures each. A step is make's arguments, such as "faults POINTS_N=1".

Usage: python3 -m tools.stack.runner [--keep-going] STEP …

The first failure stops the other steps, unless `--keep-going` is given. The output of failed steps comes last.
"""

import os
import re
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import Literal

LOGS = Path(".tailcar/logs/make")
STEPS_AT_ONCE = 3
"""A step often waits, for a timeout or for cargo's lock, so it takes three to keep two cores busy."""

GRACE_S = 30
"""How long an interrupted step may take to stop its servers."""

POLL_S = 0.1

Outcome = Literal["passed", "FAILED", "interrupted"]


@dataclass(frozen=True)
class Result:
    step: str
    outcome: Outcome
    seconds: int
    cpu_seconds: int

    def __str__(self) -> str:
        return f"== make {self.step} {self.outcome} after {timedelta(seconds=self.seconds)}, {self.cpu_seconds} CPU s"

    def show(self) -> None:
        print(f"== output of make {self.step}\n{log_of(self.step).read_text(errors='replace')}{self}", flush=True)


def log_of(step: str) -> Path:
    return LOGS / (re.sub(r"\W+", "-", step).strip("-")[:100] + ".log")


class Make:
    """A running step. It has its own process group, since make passes no signal on to its grandchildren."""

    def __init__(self, step: str) -> None:
        self._step, self._started = step, time.monotonic()
        print(f"== make {step} writes to {log_of(step)}", flush=True)
        command = ["make", "--jobs=1", "--no-print-directory", *shlex.split(step)]
        LOGS.mkdir(parents=True, exist_ok=True)
        with log_of(step).open("wb") as log:
            self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        self._cpu_seconds = 0
        self._kill_at: float | None = None

    def interrupt(self) -> None:
        if self._kill_at is None:
            self._kill_at = time.monotonic() + GRACE_S
            self._signal(signal.SIGTERM)

    def poll(self) -> Result | None:
        if self._process.returncode is None:
            # Unlike Popen's own methods, wait4 tells the CPU time of this child and its descendants.
            pid, status, usage = os.wait4(self._process.pid, os.WNOHANG)
            if pid:
                self._process.returncode = os.waitstatus_to_exitcode(status)
                self._cpu_seconds = round(usage.ru_utime + usage.ru_stime)
        if self._kill_at is not None:
            if self._signal(0) and time.monotonic() < self._kill_at:
                return None
            self._signal(signal.SIGKILL)
        if self._process.returncode is None:
            return None
        outcome: Outcome = "interrupted" if self._kill_at else "FAILED" if self._process.returncode else "passed"
        return Result(self._step, outcome, round(time.monotonic() - self._started), self._cpu_seconds)

    def _signal(self, number: int) -> bool:
        """Returns whether any process of the group is left."""
        with suppress(ProcessLookupError, PermissionError):  # macOS refuses if only zombies are
            os.killpg(self._process.pid, number)
            return True
        return False


class Runner:
    def __init__(self) -> None:
        self.is_stopped = False
        at_once = os.environ.get("STEPS_AT_ONCE") or str(STEPS_AT_ONCE)
        if not re.fullmatch(r"[1-9]\d*", at_once):
            sys.exit(f"STEPS_AT_ONCE is the number of targets that run side by side, and cannot be {at_once}")
        self._at_once = int(at_once)
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
                signal.signal(number, lambda *_: self.stop())

    def stop(self) -> None:
        """Interrupts the running steps, and starts no others."""
        self.is_stopped = True

    def run(self, steps: Iterable[str]) -> Iterator[Result]:
        """Yields the results as they come."""
        waiting = iter(steps)
        running: list[Make] = []
        try:
            while True:
                while not self.is_stopped and len(running) < self._at_once and (step := next(waiting, None)):
                    running.append(Make(step))
                if not running:
                    return
                time.sleep(POLL_S)
                for make in list(running):
                    if result := make.poll():
                        running.remove(make)
                        yield result
                    elif self.is_stopped:
                        make.interrupt()
        finally:
            for make in running:
                make.interrupt()


def main(arguments: list[str]) -> int:
    steps = [argument for argument in arguments if argument != "--keep-going"]
    runner, results = Runner(), []
    for result in runner.run(steps):
        results.append(result)
        if result.outcome != "FAILED":
            result.show()
        elif "--keep-going" in arguments:
            print(result, flush=True)
        else:
            runner.stop()
    print("", *results, sep="\n", flush=True)
    for result in results:
        if result.outcome == "FAILED":
            result.show()
    return int(runner.is_stopped or any(result.outcome != "passed" for result in results))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
