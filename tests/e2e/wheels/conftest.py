import pytest

from tools.stack.python.wheels import build


@pytest.fixture(scope="session")
def wheels(scratch):
    """A folder with the two wheels, not optimised."""
    build(folder := scratch(), optimised=False)
    return folder
