import pytest

from e2e.support.release import LAST, RELEASES

from .workspace import released


def pytest_generate_tests(metafunc):
    """Repeats a test that takes `release` or `old` for each release, or for those that its marker names."""
    if "release" in metafunc.fixturenames:
        marker = metafunc.definition.get_closest_marker("releases")
        releases = marker.args if marker else RELEASES
        cases = [pytest.param(each, id=each.commit, marks=() if each == LAST else pytest.mark.slow) for each in releases]
        metafunc.parametrize("release", cases)


@pytest.fixture
def old(release):
    """The release's workspace."""
    return released(release)
