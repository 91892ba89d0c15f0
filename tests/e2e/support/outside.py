"""A service with some of Tailcar's features.

It is a package outside the workspace: inside, the resolver keeps the features on that other members need.
"""

import json
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tools.stack.locks import locked
from tools.stack.paths import PROJECT
from tools.stack.say import Failed

TARGET = PROJECT / "target/outside"
TESTKIT = f"tailcar-testkit = {{ path = '{PROJECT / 'shared/tailcar-testkit'}', default-features = false }}"
SERDE_AND_TOKIO = """
serde = { version = "1", features = ["derive"] }
tokio = { version = "1", features = ["macros", "rt-multi-thread", "signal"] }
"""


@dataclass
class Service:
    folder: Path

    def complaints(self, source: str) -> str:
        """What the compiler says about `source` and about Tailcar."""
        (self.folder / "src/lib.rs").write_text(source)
        environment = {**os.environ, "DATABASE_URL": "postgres://127.0.0.1:1/service", "CARGO_PROFILE_DEV_DEBUG": "false"}
        command = ["cargo", "check", "--message-format=json", "--target-dir", str(TARGET)]
        ended = subprocess.run(command, cwd=self.folder, env=environment, capture_output=True, text=True, check=False)
        said = "".join(json.loads(line).get("message", {}).get("rendered", "") for line in ended.stdout.splitlines())
        if ended.returncode != 0 and not said:
            raise Failed(ended.stderr)
        return said

    def require_accepted(self, source: str) -> None:
        if said := self.complaints(source):
            raise Failed(said)

    def aws_crates(self) -> list[str]:
        return re.findall(r'name = "((?:aws|lambda)[-_].*)"', (self.folder / "Cargo.lock").read_text())


@contextmanager
def service(features: list[str], dependencies: str = "") -> Iterator[Service]:
    # Cargo would take the result for one service as that of another, if the two were checked at the same time.
    with locked(TARGET), tempfile.TemporaryDirectory(prefix="tailcar-") as name:
        folder = Path(name)
        (folder / "src").mkdir()
        (folder / "Cargo.toml").write_text(
            f"[package]\nname = 'service'\nedition = '2024'\n[dependencies]\n{dependencies}\n"
            f"tailcar = {{ path = '{PROJECT / 'shared/tailcar'}', default-features = false, features = {features} }}\n"
        )
        shutil.copy(PROJECT / "Cargo.lock", folder)
        yield Service(folder)
