"""The Cargo workspaces under test. All compile in the project's target folder, so that dependencies are built once."""

import os
from dataclasses import dataclass, field
from pathlib import Path

from tools.stack.paths import HOME, PROJECT
from tools.stack.say import CARGO_COUNTS, run_logged, step

TARGET = PROJECT / os.environ.get("CARGO_TARGET_DIR", "target")


@dataclass(frozen=True)
class Workspace:
    name: str
    root: Path
    target: Path
    _built: set[str] = field(default_factory=set, init=False, compare=False)

    def cargo(self, *arguments: str, **variables: str) -> None:
        folders = {"CARGO_BUILD_BUILD_DIR": str(TARGET), "CARGO_TARGET_DIR": str(self.target)}
        environment = {**os.environ, **CARGO_COUNTS, **folders, **variables}
        with step(f"cargo {arguments[0]} ({self.name})") as running:
            run_logged(["cargo", *arguments], HOME / f"logs/compat-{self.name}.log", running, cwd=self.root, env=environment)

    def build(self, *programs: str) -> None:
        """Asks cargo only once for each, since even a needless build waits for that of another target."""
        if missing := set(programs) - self._built:
            # Names no packages, so that dependencies get the same features as for the tests.
            self.cargo("build", *(f"--bin={name}" for name in sorted(missing)))
            self._built.update(missing)

    def program(self, name: str) -> Path:
        return self.target / "debug" / name


TODAY = Workspace("today", PROJECT, TARGET)
