import pytest

from e2e.support.release import LAST, RELEASES

from .workspace import released


def pytest_generate_tests(metafunc):
    """Repeats a test that takes `release` or `old` for each release, or for those that all its markers name."""
    if "release" in metafunc.fixturenames:
        markers = list(metafunc.definition.iter_markers("releases"))
        releases = [each for each in RELEASES if all(each in marker.args for marker in markers)]
        # Building a release takes minutes.
        marks = [pytest.mark.slow] if "old" in metafunc.fixturenames else []
        metafunc.parametrize("release", [pytest.param(each, id=each.commit, marks=marks) for each in releases])


def pytest_collection_modifyitems(config, items):
    """Leaves out the older releases, so that each new one adds only seconds. `--only` with a commit brings that one back."""

    def is_wanted(item):
        release = item.callspec.params.get("release", LAST) if hasattr(item, "callspec") else LAST
        return release == LAST or item.get_closest_marker("every_release") or release.commit in config.getoption("only")

    config.hook.pytest_deselected(items=[item for item in items if not is_wanted(item)])
    items[:] = filter(is_wanted, items)


@pytest.fixture
def old(release):
    """The release's workspace, for running its binaries. A test that only reads its files takes `release`."""
    return released(release)
