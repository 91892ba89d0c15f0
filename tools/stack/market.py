"""Runs the market for a watch list, with a PostgreSQL of its own and without the emulator."""

import fcntl
import os
import re
import subprocess

from . import postgres, process, state
from .cargo_build import build, program
from .paths import HOME
from .say import Failed, step

FOLDER = HOME / "market"
DURABLE = {"fsync": "on", "full_page_writes": "on", "shared_buffers": "64MB"}
"""Free feeds keep only their newest headlines, so this data cannot be fetched again."""


def run(*symbols: str) -> int:
    """Returns the program's exit code."""
    listed = re.findall(r"[^\s,]+", " ".join(symbols))
    if not listed and not os.environ.get("TAILCAR_CONFIG"):
        raise Failed('specify symbols or a configuration: make market SYMBOLS="AAPL NVDA", or CONFIG=file')
    FOLDER.mkdir(parents=True, exist_ok=True)
    with (FOLDER / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise Failed("the market is already running; its terminal has the address") from None
        build(["market"], FOLDER / "logs/build.log")
        return _serve(listed)


def _serve(symbols: list[str]) -> int:
    path = FOLDER / "stack.json"
    server = state.load(path).get("postgres")
    if not process.find(server):  # it outlives a run that was killed
        with step("Starting postgres"):
            server = postgres.start(FOLDER, DURABLE)
        state.save({"postgres": server}, path)
    try:
        variables = {**os.environ, "DATABASE_URL": postgres.ensure_database(server, "market")}
        return subprocess.call([program("market"), FOLDER / "objects", *symbols], env=variables)
    except KeyboardInterrupt:
        return 0
    finally:
        postgres.stop(server)
