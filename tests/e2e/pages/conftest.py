import pytest

from .site import PageTest, opened


@pytest.fixture(scope="package", autouse=True)
def site():
    with opened() as PageTest.site:
        yield PageTest.site
