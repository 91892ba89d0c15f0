"""Users do not get our pins, and the library relies on private attributes of Django and SQLAlchemy."""

import os
import re
import subprocess

import pytest

from tools.stack import conda, deploy, postgres
from tools.stack.paths import HOME, PROJECT
from tools.stack.python import environment
from tools.stack.servers import DATABASE


@pytest.mark.slow
def test_library_passes_its_tests_with_the_newest_packages(server, scratch):
    programs = conda.install("python", scratch() / "newest", "skip this test")
    unbounded = re.findall(r"(?m)^[\w-]+(?:\[.*\])?", (PROJECT / "tools/stack/python/requirements.in").read_text())
    subprocess.check_call([programs / "python", "-m", "pip", "install", *unbounded])
    deploy.build(["orders", "tailcar"], HOME / "logs/build.log")
    activated = {"VIRTUAL_ENV": str(programs.parent), "PATH": os.pathsep.join([str(programs), environment.variables()["PATH"]])}

    assert environment.pytest([], DATABASE_URL=postgres.url(server, DATABASE), **activated) == 0
