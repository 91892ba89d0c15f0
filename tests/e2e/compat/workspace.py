"""The Cargo workspaces under test: today's and those of the releases.

All compile in the project's target folder, so that dependencies are built once. Each has its own folder for the binaries.
"""

import functools
import os
import shutil
from dataclasses import dataclass
from pathlib import Path

from e2e.support.release import FIRST, Release
from tools.stack.paths import HOME, PROJECT
from tools.stack.say import CARGO_COUNTS, run_logged, step

TARGET = PROJECT / os.environ.get("CARGO_TARGET_DIR", "target")


@dataclass(frozen=True)
class Workspace:
    name: str
    root: Path
    target: Path

    def cargo(self, *arguments: str, **variables: str) -> None:
        folders = {"CARGO_BUILD_BUILD_DIR": str(TARGET), "CARGO_TARGET_DIR": str(self.target)}
        environment = {**os.environ, **CARGO_COUNTS, **folders, **variables}
        with step(f"cargo {arguments[0]} ({self.name})") as running:
            run_logged(["cargo", *arguments], HOME / f"logs/compat-{self.name}.log", running, cwd=self.root, env=environment)

    def build(self, *programs: str) -> None:
        # Names no packages, so that dependencies get the same features as for the tests.
        self.cargo("build", *(f"--bin={name}" for name in programs))

    def program(self, name: str) -> Path:
        return self.target / "debug" / name


TODAY = Workspace("today", PROJECT, TARGET)


@functools.cache
def released(release: Release) -> Workspace:
    if release != FIRST:
        add_ledger(release.source() / "examples")
    return Workspace(release.commit, release.source(), TARGET / "compat" / release.commit)


def add_ledger(examples: Path) -> None:
    """Makes the program in `ledger/` a member of a workspace. Its manifest has another name here, so that Cargo passes it by."""
    ledger = shutil.copytree(Path(__file__).with_name("ledger"), examples / "ledger", dirs_exist_ok=True)
    (ledger / "Cargo.toml.txt").rename(ledger / "Cargo.toml")
