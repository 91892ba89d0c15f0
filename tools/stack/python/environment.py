"""The virtual environment that has the library's drivers and tools, and finds the library in the working tree."""

import os
import subprocess
from pathlib import Path

from tools.stack import cargo_build, tools
from tools.stack.paths import HOME, PROJECT

LIBRARY = PROJECT / "python"
VENV = HOME / "python"


def variables() -> dict[str, str]:
    """Activates it, and puts the workspace's programs on the path."""
    tools.ensure(VENV, Path(__file__).with_name("requirements.txt"), "Installing the Python library's tools")
    path = os.pathsep.join([str(VENV / "bin"), str(cargo_build.program("tailcar").parent), os.environ["PATH"]])
    # Without compiled modules, each process that a test starts would take seconds to import the ORMs.
    inherited = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    return inherited | {"VIRTUAL_ENV": str(VENV), "PATH": path, "PYTHONPATH": str(LIBRARY / "src")}


def pytest(arguments: list[str], **more_variables: str) -> int:
    """Runs the library's tests, and returns their exit status."""
    # The tests mostly wait for leases and timeouts, and each has its own database.
    side_by_side = ["--numprocesses=3", "--dist=worksteal"]
    command = ["pytest", "--quiet", "-p", "tailcar.testing", "-p", "no:cacheprovider", *side_by_side, *arguments]
    return subprocess.call(command, cwd=LIBRARY, env=variables() | more_variables)
