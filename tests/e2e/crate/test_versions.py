"""Builds with what users may have: the oldest Rust that Cargo.toml allows, and the newest crates."""

import os
import re
import subprocess

import pytest

from tools.stack import conda, walk
from tools.stack.paths import HOME, PROJECT

pytestmark = pytest.mark.slow

RUST_VERSION = re.compile(r'(?m)^rust-version = "(\d+\.\d+)"')


@pytest.fixture
def copy(scratch):
    walk.copy_project(folder := scratch())
    return folder


def test_oldest_rust_accepts_the_workspace(copy):
    """Checks every package with the first release of that Rust, and with the newest crates that support it."""
    version = f"{RUST_VERSION.findall((PROJECT / 'Cargo.toml').read_text())[0]}.0"
    programs = conda.install(f"rust={version}", HOME / f"rust-{version}", f"run `cargo +{version} update`, and then its `check`")
    environment = {**os.environ, "RUSTC": str(programs / "rustc"), "CARGO_TARGET_DIR": str(PROJECT / "target/oldest-rust")}
    (copy / "Cargo.lock").unlink()
    subprocess.check_call([programs / "cargo", "check", "--workspace"], cwd=copy, env=environment)


def test_newest_crates_pass_the_tests(copy):
    """Runs `make test` with the newest crates which this machine's Rust can build."""
    # Cargo takes no crate that needs a newer Rust than the manifest names.
    rust = subprocess.check_output(["rustc", "--version"], text=True).split()[1].partition("-")[0]
    manifest = copy / "Cargo.toml"
    manifest.write_text(RUST_VERSION.sub(f'rust-version = "{rust}"', manifest.read_text()))
    environment = {**os.environ, "CARGO_TARGET_DIR": str(PROJECT / "target/newest-crates"), "PYTHONPATH": ""}
    subprocess.check_call("cargo update && make test", shell=True, cwd=copy, env=environment)
