"""Users do not get our pins, and the library relies on private attributes of Django, SQLAlchemy and psycopg."""

import os
import re
import subprocess

import pytest

from tools.stack import cargo_build, conda, postgres
from tools.stack.paths import HOME, PROJECT
from tools.stack.python import environment
from tools.stack.servers import DATABASE

USED_PRIVATELY = ["django", "sqlalchemy[asyncio]", "psycopg[binary,pool]"]


@pytest.mark.parametrize("prereleases", [[], USED_PRIVATELY], ids=["stable", "prereleases"])
def test_library_passes_its_tests_with_the_newest_packages(server, scratch, prereleases):
    programs = conda.install("python", scratch() / "newest", "skip this test")
    unbounded = re.findall(r"(?m)^[\w-]+(?:\[.*\])?", (PROJECT / "tools/stack/python/requirements.in").read_text())
    install = [programs / "python", "-m", "pip", "install"]
    subprocess.check_call([*install, *unbounded])
    if prereleases:
        subprocess.check_call([*install, "--upgrade", "--pre", *prereleases])
    cargo_build.build(["orders", "tailcar"], HOME / "logs/build.log")
    activated = {"VIRTUAL_ENV": str(programs.parent), "PATH": os.pathsep.join([str(programs), environment.variables()["PATH"]])}

    assert environment.pytest([], DATABASE_URL=postgres.url(server, DATABASE), **activated) == 0
