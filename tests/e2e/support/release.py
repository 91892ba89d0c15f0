"""The releases, taken from git and built once, to test upgrades from them."""

import re
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

from tools.stack import sam
from tools.stack.paths import HOME, PROJECT
from tools.stack.say import Failed, step


@dataclass(frozen=True)
class Release:
    commit: str

    @property
    def folder(self) -> Path:
        return HOME / "releases" / self.commit

    def source(self) -> Path:
        """Unpacks the release if necessary; returns the root of its workspace."""
        root, draft = self.folder / "source", self.folder / "source.new"
        if not root.exists():
            archive = subprocess.run(["git", "archive", self.commit], cwd=PROJECT, capture_output=True, check=False)
            if archive.returncode != 0:
                raise Failed(
                    f"the release {self.commit} is not here ({archive.stderr.decode().strip()}).\n"
                    "It takes a clone with its history: run `git fetch --unshallow`, or give actions/checkout `fetch-depth: 0`."
                )
            shutil.rmtree(draft, ignore_errors=True)
            draft.mkdir(parents=True)
            subprocess.run(["tar", "-x", "-C", draft], input=archive.stdout, check=True)
            self._mark_version(draft / "Cargo.toml")
            _share_dependencies(draft)
            draft.rename(root)
        return root

    def build(self) -> Path:
        """Builds the release with SAM if necessary; returns the folder with its template and functions."""
        built = self.folder / "build"
        if not (built / "template.yaml").exists():
            with step(f"Building the release {self.commit}"):
                sam.build(self.source() / "template.yaml", built, HOME / "logs/release.log")
        return built

    def _mark_version(self, manifest: Path) -> None:
        """Keeps the release's crates apart from others in a shared build folder.

        Cargo knows a crate by its name, version and path within the workspace. If all three were equal, it would take another
        checkout's compiled crates for the release's, whose files are older.
        """
        manifest.write_text(re.sub(r'(?m)^(version = "[^"]+)', rf"\1+git{self.commit}", manifest.read_text(), count=1))


def _share_dependencies(root: Path) -> None:
    """Gives a workspace today's versions and features, so that neither sqlx nor the AWS SDK is compiled again."""
    shutil.copy(PROJECT / "Cargo.lock", root)
    manifest = (root / "Cargo.toml").read_text()
    credentials = [("aws-config", "credentials-login"), ("aws-config", "credentials-process")]
    for crate, feature in [("axum", "original-uri"), ("tokio", "process"), *credentials]:
        manifest = re.sub(rf"(?m)^({crate} = .* features = \[)", rf'\1"{feature}", ', manifest)
    (root / "Cargo.toml").write_text(manifest)


RELEASES = (Release("ff18eb1"), Release("52ddbe0"), Release("c84f16d"))
"""Oldest first. Add each new one."""

FIRST, LAST = RELEASES[0], RELEASES[-1]
WITH_PIPELINE = RELEASES[1:]
WITH_WORKERS = WITH_GROUPS = WITH_PYTHON = RELEASES[2:]
