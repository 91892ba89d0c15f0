"""Runs programs that do not end by themselves. Every wait has a limit."""

import signal
import subprocess
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

PATIENCE_S = 120
ALL_DONE = "select from tailcar_outbox.jobs having bool_and(status = 'SUCCEEDED')"


def until(condition):
    deadline = time.monotonic() + PATIENCE_S
    while not (found := condition()):
        assert time.monotonic() < deadline, f"still waiting after {PATIENCE_S} s"
        time.sleep(0.05)
    return found


@contextmanager
def running(command, **options):
    """Yields the process and the file with its output. Kills it afterwards, and shows that output if the test fails."""
    with (
        tempfile.NamedTemporaryFile(prefix="tailcar-") as output,
        subprocess.Popen(command, stdout=output, stderr=subprocess.STDOUT, **options) as process,
    ):
        try:
            yield process, Path(output.name)
        finally:
            process.kill()
            print(Path(output.name).read_text(errors="replace")[-4000:])


def interrupt(process):
    process.send_signal(signal.SIGINT)
    assert process.wait(PATIENCE_S) == 0


def run_until(condition, command, **options):
    """Presses Ctrl-C as soon as `condition()` holds; returns what the program has printed."""
    with running(command, **options) as (process, log):
        until(lambda: process.poll() is not None or condition())
        assert process.poll() is None, "it has ended by itself"
        interrupt(process)
        return log.read_text()
