from contextlib import ExitStack

import pytest

from tools.stack import cargo_build
from tools.stack.paths import HOME

from .services import Service


@pytest.fixture(scope="package", autouse=True)
def command():
    cargo_build.build(["tailcar"], HOME / "logs/build.log")


@pytest.fixture
def service(servers, scratch):
    with ExitStack() as cleanup:
        yield lambda name, module: Service(servers.now, scratch() / name, module, cleanup)
