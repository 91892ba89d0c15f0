"""Usage: python3 -m tools.versions oldest-rust | newest-crates"""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from tools.stack import conda, tools, walk
from tools.stack.paths import HOME, PROJECT
from tools.stack.say import Failed

RUST_VERSION = re.compile(r'(?m)^rust-version = "(\d+\.\d+)"')


def oldest_rust() -> int:
    """Checks every package with the lock file, and with the first release of that Rust."""
    version = f"{RUST_VERSION.findall((PROJECT / 'Cargo.toml').read_text())[0]}.0"
    programs = conda.install(f"rust={version}", HOME / f"rust-{version}", f"run `cargo +{version} check --locked --workspace`")
    environment = {**os.environ, "RUSTC": str(programs / "rustc"), "CARGO_TARGET_DIR": str(PROJECT / "target/oldest-rust")}
    return subprocess.call([programs / "cargo", "check", "--locked", "--workspace"], cwd=PROJECT, env=environment)


def newest_crates() -> int:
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
        return subprocess.call("cargo update && make test", shell=True, cwd=folder, env=environment)


if __name__ == "__main__":
    check = {"oldest-rust": oldest_rust, "newest-crates": newest_crates}.get(" ".join(sys.argv[1:]))
    try:
        tools.enter("tools.versions", sys.argv[1:])
        sys.exit(check() if check else __doc__)
    except Failed as failed:
        sys.exit(str(failed))
