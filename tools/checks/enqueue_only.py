"""Checks `tailcar` without its default features, as a service that only enqueues does.

It takes a package outside the workspace: inside, the resolver keeps the features on that other members need.
"""

import os
import re
import shutil
import tempfile
from pathlib import Path

from tools.stack.paths import HOME, PROJECT
from tools.stack.say import Failed, run_logged, step

MANIFEST = f"""\
[package]
name = "service"
edition = "2024"

[dependencies]
tailcar = {{ path = '{PROJECT / "shared/tailcar"}', default-features = false }}
"""

SOURCE = "pub use tailcar::{JobType, NewEvent, NewJob, Payload, enqueue, enqueue_one, publish};\n"


def check() -> None:
    with step("Checking tailcar without default features"), tempfile.TemporaryDirectory(prefix="tailcar-") as folder:
        service = Path(folder)
        (service / "src").mkdir()
        (service / "src/lib.rs").write_text(SOURCE)
        (service / "Cargo.toml").write_text(MANIFEST)
        shutil.copy(PROJECT / "Cargo.lock", service)
        environment = {**os.environ, "DATABASE_URL": "postgres://127.0.0.1:1/service", "CARGO_PROFILE_DEV_DEBUG": "false"}
        build = ["cargo", "check", "--target-dir", str(PROJECT / "target/enqueue-only")]
        run_logged(build, HOME / "logs/enqueue-only.log", cwd=service, env=environment)
        if unwanted := re.findall(r'name = "((?:aws|lambda)[-_].*)"', (service / "Cargo.lock").read_text()):
            raise Failed(f"a service that only enqueues must not need {', '.join(unwanted)}")
