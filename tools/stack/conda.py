"""Installs programs from conda-forge, for the tests that need another version than this machine has."""

import shutil
from pathlib import Path

from .paths import HOME
from .say import Failed, run_logged, step


def install(package: str, prefix: Path, otherwise: str) -> Path:
    """Installs `package`, such as `rust=1.100`, unless that was done before; returns the folder of its programs."""
    if not (prefix / "complete").exists():
        if not shutil.which("micromamba"):
            raise Failed(f"install micromamba, or {otherwise}")
        shutil.rmtree(prefix, ignore_errors=True)
        create = ["micromamba", "create", "--yes", "--prefix", prefix, "--override-channels", "--channel", "conda-forge"]
        with step(f"Installing {package} from conda-forge"):
            run_logged([*create, package], HOME / "logs/conda.log")
        (prefix / "complete").touch()
    return prefix / "bin"
