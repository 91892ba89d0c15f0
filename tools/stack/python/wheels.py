"""Builds the two wheels."""

import os
import shutil
from pathlib import Path

from tools.stack.paths import HOME, PROJECT
from tools.stack.say import run_logged, step

from . import environment


def build(folder: Path, *, optimised: bool, git_url: str | None = None) -> None:
    """From the working tree, unless there is a URL. The debug ones share what the tests have compiled."""
    shutil.rmtree(folder, ignore_errors=True)
    target = PROJECT / os.environ.get("CARGO_TARGET_DIR", "target")
    # maturin strips and moves the program, which other targets may be running. So it gets its own folder for the result.
    variables = environment.variables() | {"CARGO_BUILD_BUILD_DIR": str(target), "CARGO_TARGET_DIR": str(target / "for-wheels")}
    command = ["pip", "wheel", "--no-deps", f"--wheel-dir={folder}"]
    if not optimised:
        command += ["--config-settings=profile=dev", *([] if git_url else ["--no-build-isolation"])]
    if git_url:
        # Cargo would confuse the clone's crates with those of the working tree. This keeps them apart, and changes no other.
        variables["CARGO_PROFILE_DEV_OVERFLOW_CHECKS"] = "false"
    for package in ("python", "python/cli"):
        command.append(f"git+{git_url}#subdirectory={package}" if git_url else str(PROJECT / package))
    with step("Building the wheels") as running:
        run_logged(command, HOME / "logs/wheels.log", running, env=variables)
