"""The releases, and their files as git has them."""

import hashlib
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

from tools.stack.locks import locked
from tools.stack.paths import HOME, PROJECT
from tools.stack.say import Failed

BREAKS = sorted((PROJECT / "tests/e2e/compat/breaks").glob("*.patch"))
"""What users have to change in the last release's programs."""
CHANGELOG = (PROJECT / "CHANGELOG.md").read_text().split("\n## ")[1]
"""The section of the coming release, which names each deliberate break."""


@dataclass(frozen=True)
class Release:
    commit: str

    def source(self) -> Path:
        """Unpacks the release if necessary; returns the root of its workspace. The last one has had its upgrade steps."""
        patches = BREAKS if self == LAST else []
        digest = hashlib.sha256(b"".join(patch.read_bytes() for patch in patches)).hexdigest()[:8]
        root = HOME / "releases" / self.commit / f"source-{digest}"
        with locked(root):
            if not root.exists():
                self._unpack(draft := root.with_suffix(".new"), patches)
                draft.rename(root)
        return root

    def _unpack(self, folder: Path, patches: list[Path]) -> None:
        archive = subprocess.run(["git", "archive", self.commit], cwd=PROJECT, capture_output=True, check=False)
        if archive.returncode != 0:
            raise Failed(
                f"the release {self.commit} is not here ({archive.stderr.decode().strip()}).\n"
                "It takes a clone with its history: run `git fetch --unshallow`, or give actions/checkout `fetch-depth: 0`."
            )
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
        for patch in patches:
            # Without a repository of its own, git would take the paths for the project's.
            subprocess.run(["git", f"--git-dir={folder}/none", "apply", patch], cwd=folder, check=True)


RELEASES = tuple(map(Release, ["ff18eb1", "52ddbe0", "c84f16d", "bd3dd7c", "5aa0d68", "b027630", "f768761", "57924a00", "d93f44a0"]))
"""Oldest first. Add each new one."""

FIRST, LAST = RELEASES[0], RELEASES[-1]
