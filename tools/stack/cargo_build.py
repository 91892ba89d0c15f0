"""Builds programs with the same settings as the tests, so that both share all compiled dependencies.

It needs only Python's standard library, so it can run before the tools are installed.
"""

import os
from collections.abc import Sequence
from pathlib import Path

from . import say
from .paths import PROJECT
from .say import run_logged, step

ALL_FUNCTIONS = "all-functions"


def build(names: Sequence[str], log: Path, elsewhere: bool = False) -> None:
    """Builds programs of the workspace's default members, or also of others."""
    # Names no packages, so that dependencies get the same features as for the tests.
    members = ["--workspace", "--exclude", "system-tests"] if elsewhere else []
    command = ["cargo", "build", "--target-dir", _target(), *members, *(part for name in names for part in ("--bin", name))]
    with step(f"Building {len(names)} program{'s' * (len(names) != 1)}") as running:
        run_logged(command, log, running, cwd=PROJECT, env={**os.environ, **say.CARGO_COUNTS})


def program(name: str) -> Path:
    return _target() / "debug" / name


def _target() -> Path:
    return PROJECT / os.environ.get("CARGO_TARGET_DIR", "target")
