"""What the last release showed its users, in a workspace with today's crates."""

import functools
import json
import re
import shutil
import subprocess
from pathlib import Path

from e2e.support.release import LAST
from tools.stack.paths import HOME, PROJECT

from . import shop
from .workspace import TARGET, Workspace


@functools.cache
def on_todays_crates() -> Workspace:
    """With the last release's examples, tutorial and README program."""
    examples = copy_examples(LAST.source(), LAST.commit)
    shop.write(LAST.source(), examples / "shop")
    return workspace_around(examples)


def copy_examples(source: Path, name: str) -> Path:
    root = HOME / "releases" / name / "examples"
    shutil.rmtree(root, ignore_errors=True)
    # Under the path of today's examples, Cargo would confuse their compiled crates.
    return shutil.copytree(source / "examples", root / f"examples-{name}", ignore=shutil.ignore_patterns(".aws-sam"))


def workspace_around(examples: Path) -> Workspace:
    """Today's workspace, made of links, with that copy in place of its examples."""
    root = examples.parent
    members = [f'"{examples.name}/{file.parent.relative_to(examples)}", ' for file in examples.glob("*/*/Cargo.toml")]
    manifest = re.sub(r'"examples/\w+/\w+", ', "".join(members), (PROJECT / "Cargo.toml").read_text())
    (root / "Cargo.toml").write_text(manifest.replace('"examples/', f'"{examples.name}/'))
    shutil.copy(PROJECT / "Cargo.lock", root)
    for entry in PROJECT.iterdir():
        if entry.name not in ("Cargo.toml", "Cargo.lock", "examples", "target", ".git", HOME.name):
            (root / entry.name).symlink_to(entry)
    return Workspace(examples.name, root, TARGET / "compat" / examples.name)


def example_targets(workspace: Workspace) -> list[str]:
    """Cargo's arguments for the examples' programs and tests. Naming their packages would compile the AWS SDK again."""
    command = ["cargo", "metadata", "--format-version=1", "--no-deps", "--offline"]
    packages = json.loads(subprocess.check_output(command, cwd=workspace.root))["packages"]
    targets = (target for each in packages if f"/{workspace.name}/" in each["manifest_path"] for target in each["targets"])
    return [f"--{kind}={target['name']}" for target in targets for kind in target["kind"] if kind in ("bin", "test")]
