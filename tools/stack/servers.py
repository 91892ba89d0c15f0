"""Starts and stops PostgreSQL and the emulator together, to keep them or for a single command."""

import os
import shutil
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from . import aws, emulator, identities, postgres, process, state
from .paths import HOME, STATE
from .say import step

DATABASE = "tailcar"
SERVERS = {"postgres": postgres, "emulator": emulator}
MEMORY, MEMORY_BYTES_MIN = Path("/dev/shm"), 4 * 2**30


def up(folder=HOME, path=STATE, names=tuple(SERVERS)):
    """Starts those of `names` that are not running; returns the new state, which is also saved."""
    now = state.load(path)
    with ThreadPoolExecutor() as together:
        starts = {name: together.submit(SERVERS[name].start, folder) for name in names if not process.find(now.get(name))}
    # Saved even if the other server failed, so that this one can be stopped later.
    now.update({name: started.result() for name, started in starts.items() if not started.exception()})
    state.save(now, path)
    for started in starts.values():
        started.result()
    now["database_url"] = postgres.ensure_database(now["postgres"], DATABASE)
    if now.get("emulator"):
        now["aws"] = emulator.client_environment(now["emulator"])
        now["database_secret"] = aws.keep_secret(now, DATABASE, postgres.secret(now["postgres"], DATABASE))
    state.save(now, path)
    return now


def down(path=STATE):
    """Stops the servers and keeps their data."""
    now = state.load(path)
    process.end(now.pop("pages", None))
    for name in reversed(SERVERS):
        SERVERS[name].stop(now.pop(name, None))
    state.save(now, path)


@contextmanager
def temporary(names=tuple(SERVERS), in_memory=False):
    """Yields new, empty servers; deletes them with all their files afterwards.

    `in_memory` keeps those files off the disk if the machine has room. Tests create and remove thousands.
    """
    folder = Path(tempfile.mkdtemp(prefix="tailcar-run-", dir=MEMORY if in_memory and _memory_suits() else None))
    folder.chmod(0o755)  # PostgreSQL may have to run as another user
    path = folder / "stack.json"
    try:
        with step(f"Starting {' and '.join(names)}"):
            now = up(folder, path, names)
        yield now, path
    finally:
        down(path)
        shutil.rmtree(folder, ignore_errors=True)


def _memory_suits() -> bool:
    """A container has 64 MB there by default, and may not run the emulator's functions from it."""
    if not MEMORY.is_dir():
        return False
    return shutil.disk_usage(MEMORY).free >= MEMORY_BYTES_MIN and not os.statvfs(MEMORY).f_flag & os.ST_NOEXEC


def run(command):
    """Runs `command` with temporary servers and returns its exit code."""
    with temporary() as (now, path):
        return subprocess.call(command, env={**os.environ, **variables(now, path), "TAILCAR_FUNCTION_KEYS": identities.create(now)})


def variables(now, path=STATE):
    """The environment variables of a program that uses the stack."""
    database = {"DATABASE_URL": now["database_url"], "DATABASE_SECRET": now["database_secret"]}
    return {**now["aws"], **database, "TAILCAR_STACK": str(path)}
