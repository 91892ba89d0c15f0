"""cargo-semver-checks finds no break in the documented Rust API of the last release, which has passed against those before it."""

import functools
import re
import shutil
import subprocess
from dataclasses import replace

import pytest

from e2e.support.release import LAST
from tools.stack.paths import HOME
from tools.stack.say import run_logged, step

from .workspace import TARGET, TODAY

TOOL, VERSION = "cargo-semver-checks", "0.51.0"
RUSTDOC_FLAGS = "-Zunstable-options --output-format=json --document-private-items --document-hidden-items --cap-lints=allow"


def tool():
    """The one on the PATH, or else ours. That is not optimised, which would take far longer than it saves."""
    root = HOME / f"{TOOL}-{VERSION}"
    if found := shutil.which(TOOL) or shutil.which(TOOL, path=root / "bin"):
        return found
    profile = ["--debug", "--config=profile.dev.debug=false", '--config=profile.dev.package."*".opt-level=0']
    with step(f"Installing {TOOL}"):
        run_logged(["cargo", "install", f"{TOOL}@{VERSION}", "--locked", "--root", root, *profile], HOME / f"logs/{TOOL}.log")
    return root / "bin" / TOOL


@functools.cache
def document(workspace):
    """Returns a folder with rustdoc's JSON. Left to itself, the tool would compile the AWS SDK for each crate and version."""
    workspace = replace(workspace, target=TARGET / "compat" / workspace.name)
    # Only rustdoc may see RUSTC_BOOTSTRAP: build scripts watch it, and Cargo would compile all dependencies again.
    rustdoc = HOME / "rustdoc-json"
    rustdoc.write_text('#!/bin/sh\nRUSTC_BOOTSTRAP=1 exec rustdoc "$@"\n')
    rustdoc.chmod(0o755)
    shutil.rmtree(workspace.target / "doc", ignore_errors=True)
    workspace.cargo("doc", "--workspace", "--lib", "--no-deps", RUSTDOC=str(rustdoc), RUSTDOCFLAGS=RUSTDOC_FLAGS)
    return workspace.target / "doc"


@pytest.mark.releases(LAST)
class TestSemver:
    def test_no_change_needs_a_major_version(self, old, subtests):
        old, new = document(old), document(TODAY)
        for crate in ("tailcar", "tailcar_testkit"):
            with subtests.test(crate):
                files = ["--baseline-rustdoc", old / f"{crate}.json", "--current-rustdoc", new / f"{crate}.json"]
                command = [tool(), "semver-checks", "--release-type=minor", "--color=never", *files]
                checked = subprocess.run(command, capture_output=True, text=True, check=False)
                failed = re.findall(r"^--- failure (\w+):", checked.stdout, re.MULTILINE)
                # A hidden item still compiles, which a doctest beside it shows.
                are_only_hidden = failed and all(lint.endswith("_now_doc_hidden") for lint in failed)
                assert checked.returncode == 0 or are_only_hidden, checked.stdout + checked.stderr
