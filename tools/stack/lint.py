"""Lints the Python files that are newer than this check, and checks the types of those that are no tests."""

import subprocess
from pathlib import Path

from . import tools
from .paths import HOME, PROJECT, REQUIREMENTS_LINT, VENV
from .say import Failed, run_logged, step

BEFORE_THE_CHECK = "ff18eb1"
"""The files of this commit are left alone, wherever they have moved."""

HERE = Path(__file__).parent


def check() -> None:
    files = set(_git("ls-files", "--cached", "--others", "--exclude-standard")) - _older_files()
    new = sorted(file for file in files if file.suffix == ".py" and (PROJECT / file).exists())
    # The library's types are checked where its drivers are installed: see tools/stack/python.
    typed = (file for file in new if file.parts[0] != "python")
    sources = [file for file in typed if not file.name.startswith("test_") and "tests" not in file.parts]
    tools.ensure(VENV, REQUIREMENTS_LINT, "Installing ruff and mypy")
    log = HOME / "logs/python.log"
    with step(f"ruff on {len(new)} files, mypy on {len(sources)}"):
        run_logged([tools.tool("ruff"), "check", "--config", HERE / "ruff.toml", *new], log, cwd=PROJECT)
        run_logged([tools.tool("mypy"), "--config-file", HERE / "mypy.ini", *sources], log, cwd=PROJECT)


def _older_files() -> set[Path]:
    files = set(_git("ls-tree", "-r", "--name-only", BEFORE_THE_CHECK))
    renames = ["--find-renames", "--diff-filter=R", "--name-status", "--format="]
    fields = _git("log", "--reverse", *renames, f"{BEFORE_THE_CHECK}..", "--", "*.py") + _git("diff", *renames, "HEAD")
    for old, new in zip(fields[1::3], fields[2::3], strict=True):
        if old in files:
            files = files - {old} | {new}
    return files


def _git(command: str, *arguments: str) -> list[Path]:
    listed = subprocess.run(["git", command, "-z", *arguments], cwd=PROJECT, capture_output=True, text=True, check=False)
    if listed.returncode != 0:
        raise Failed(f"{listed.stderr.strip()}\nThis check needs a clone with its history: run `git fetch --unshallow`.")
    return [Path(name) for name in listed.stdout.split("\0") if name]
