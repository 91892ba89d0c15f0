import pytest

from tools.stack import bootstraps, sam
from tools.stack.paths import HOME, TEMPLATE


@pytest.fixture(scope="session")
def built():
    """The folder in which `sam build` has left the functions."""
    folder = HOME / "rehearsal/build"
    sam.build(TEMPLATE, folder, HOME / "logs/rehearsal-build.log")
    bootstraps.report(folder)
    return folder
