"""Builds with what users may have: the oldest Rust that Cargo.toml allows, and the newest crates."""

import os
import re
import subprocess
import tempfile
from pathlib import Path

import pytest

from tools.stack import conda, walk
from tools.stack.paths import HOME, PROJECT

pytestmark = pytest.mark.slow

RUST_VERSION = re.compile(r'(?m)^rust-version = "(\d+\.\d+)"')


def test_oldest_rust_accepts_the_workspace():
    """Checks every package with the lock file, and with the first release of that Rust."""
    version = f"{RUST_VERSION.findall((PROJECT / 'Cargo.toml').read_text())[0]}.0"
    programs = conda.install(f"rust={version}", HOME / f"rust-{version}", f"run `cargo +{version} check --locked --workspace`")
    environment = {**os.environ, "RUSTC": str(programs / "rustc"), "CARGO_TARGET_DIR": str(PROJECT / "target/oldest-rust")}
    subprocess.check_call([programs / "cargo", "check", "--locked", "--workspace"], cwd=PROJECT, env=environment)


def test_newest_crates_pass_the_tests():
    """Runs `make test` in a copy that has the newest crates which this machine's Rust can build."""
    with tempfile.TemporaryDirectory(prefix="tailcar-newest-") as name:
        folder = Path(name)
        folder.chmod(0o755)  # PostgreSQL may have to run as another user
        walk.copy_project(folder)
        # Cargo takes no crate that needs a newer Rust than the manifest names.
        rust = subprocess.check_output(["rustc", "--version"], text=True).split()[1].partition("-")[0]
        manifest = folder / "Cargo.toml"
        manifest.write_text(RUST_VERSION.sub(f'rust-version = "{rust}"', manifest.read_text()))
        environment = {**os.environ, "CARGO_TARGET_DIR": str(PROJECT / "target/newest-crates"), "PYTHONPATH": ""}
        subprocess.check_call("cargo update && make test", shell=True, cwd=folder, env=environment)
