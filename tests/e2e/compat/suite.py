"""Finds the checks, and repeats for each release those that are about one."""

import unittest
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

from tools.stack.paths import PROJECT
from tools.stack.rehearsal.release import LAST, RELEASES, Release
from tools.stack.say import Failed

from .workspace import Workspace, released

Test = TypeVar("Test", bound=Callable[..., Any])


class ReleaseTest(unittest.TestCase):
    """Its tests run once for each of `releases`."""

    releases: tuple[Release, ...] = RELEASES
    release: Release
    maxDiff = None

    @property
    def old(self) -> Workspace:
        return released(self.release)

    def __str__(self) -> str:
        return f"{self.release.commit}: {type(self).__name__}.{self._testMethodName}"


def only(*releases: Release) -> Callable[[Test], Test]:
    """Marks a test of something that the other releases lack."""

    def mark(test: Test) -> Test:
        test.__dict__["releases"] = releases
        return test

    return mark


def load(words: list[str], *, quick: bool) -> unittest.TestSuite:
    releases = [LAST] if quick else list(RELEASES)
    for release in releases:
        release.source()  # a shallow clone gets one message, not a stack trace for each check
    folders = [PROJECT / "tools/compat" / name for name in (["quick"] if quick else ["quick", "slow"])]
    found = unittest.TestSuite(unittest.TestLoader().discover(str(folder), top_level_dir=str(PROJECT)) for folder in folders)
    tests = [test for test in _repeated(found, releases) if not words or any(word in f"{test} {test.id()}" for word in words)]
    if not tests:
        raise Failed(f"no check matches {' '.join(words)}")
    return unittest.TestSuite(tests)


def _repeated(suite: unittest.TestSuite, releases: list[Release]) -> Iterator[unittest.TestCase]:
    for test in suite:
        if isinstance(test, unittest.TestSuite):
            yield from _repeated(test, releases)
        elif isinstance(test, ReleaseTest):
            for release in getattr(getattr(test, test._testMethodName), "releases", test.releases):
                if release in releases:
                    repeated = type(test)(test._testMethodName)
                    repeated.release = release
                    yield repeated
        else:
            yield test
