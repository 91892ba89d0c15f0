import subprocess
import tarfile

import pytest

from .service import Service

CRATES = ("tailcar", "tailcar-testkit", "tailcar-cli")


@pytest.fixture
def service(scratch, server, clone):
    return Service(scratch(), server, clone)


@pytest.fixture(scope="session")
def packages(scratch, clone):
    """Each crate as a registry would deliver it."""
    folder = scratch()
    package = ["cargo", "package", "--quiet", "--no-verify", f"--target-dir={folder}", *(f"-p{name}" for name in CRATES)]
    subprocess.check_call(package, cwd=clone)
    for archive in folder.glob("package/*.crate"):
        with tarfile.open(archive) as packed:
            packed.extractall(folder)
    return {name: next(folder.glob(f"{name}-[0-9]*")) for name in CRATES}
