"""Builds with the oldest Rust that Cargo.toml allows."""

import os
import re
import subprocess

import pytest

from tools.stack import conda
from tools.stack.paths import HOME, PROJECT

pytestmark = pytest.mark.slow

RUST_VERSION = re.compile(r'(?m)^rust-version = "(\d+\.\d+)"')


def test_oldest_rust_accepts_the_workspace(project_copy):
    """Checks every package with that Rust, and with the newest crates that support it."""
    version = RUST_VERSION.findall((PROJECT / "Cargo.toml").read_text())[0]
    environment = {**os.environ, "CARGO_TARGET_DIR": str(PROJECT / "target/oldest-rust")}
    if not subprocess.check_output(["rustc", "--version"], text=True).startswith(f"rustc {version}."):
        programs = conda.install(f"rust={version}", HOME / f"rust-{version}", f"run `cargo +{version} update`, then its `check`")
        environment["PATH"] = f"{programs}{os.pathsep}{environment['PATH']}"
    (project_copy / "Cargo.lock").unlink()
    subprocess.check_call(["cargo", "check", "--workspace"], cwd=project_copy, env=environment)
