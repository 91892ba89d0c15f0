import pytest

from tools.stack import cargo_build
from tools.stack.paths import HOME
from tools.stack.python import environment

from .site import Site


@pytest.fixture(scope="session")
def programs():
    """The variables with which the command and the Python library are found, and no login is."""
    cargo_build.build(["tailcar", "orders"], HOME / "logs/build.log")
    return {name: value for name, value in environment.variables().items() if not name.startswith(("AWS_", "DATABASE_", "PG"))}


@pytest.fixture
def site(server, programs, tmp_path):
    return Site(server, programs, tmp_path)
