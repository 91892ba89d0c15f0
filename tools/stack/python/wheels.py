"""Builds the two wheels."""

import shutil
from pathlib import Path

from tools.stack.paths import HOME, PROJECT
from tools.stack.say import run_logged, step

from . import environment


def build(folder: Path, *, optimised: bool) -> None:
    """The debug ones share what the tests have compiled."""
    shutil.rmtree(folder, ignore_errors=True)
    options = [] if optimised else ["--no-build-isolation", "--config-settings=profile=dev"]
    build_with_pip(folder, [*options, str(environment.LIBRARY), str(environment.LIBRARY / "cli")])


def build_with_pip(folder: Path, arguments: list[str]) -> None:
    variables = {"CARGO_TARGET_DIR": str(PROJECT / "target")} | environment.variables()
    with step("Building the wheels") as running:
        run_logged(
            ["pip", "wheel", "--no-deps", f"--wheel-dir={folder}", *arguments], HOME / "logs/wheels.log", running, env=variables
        )
