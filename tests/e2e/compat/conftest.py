import pytest

from e2e.support.release import LAST, RELEASES

from .workspace import released


def pytest_generate_tests(metafunc):
    """Repeats a test that takes `release` or `old` for each release, or for those that all its markers name."""
    if "release" in metafunc.fixturenames:
        markers = list(metafunc.definition.iter_markers("releases"))
        releases = [each for each in RELEASES if all(each in marker.args for marker in markers)]
        cases = [pytest.param(each, id=each.commit, marks=() if each == LAST else pytest.mark.slow) for each in releases]
        metafunc.parametrize("release", cases)


@pytest.fixture
def old(release):
    """The release's workspace."""
    return released(release)
