"""The list of what each target of `make test-all` reads keeps up with the files."""

import fnmatch
import re
import subprocess

import pytest

from tools.stack.inputs import READ_THE_COMMIT, READERS, reads
from tools.stack.paths import PROJECT

FILES = subprocess.check_output(["git", "ls-files"], cwd=PROJECT, text=True).splitlines()


def test_each_pattern_matches_a_file_and_each_reader_is_a_target():
    listing = ["make", "--eval=list: ; @echo $(ALL_TESTS)", "list"]
    targets = subprocess.check_output(listing, cwd=PROJECT, text=True).split()

    assert [pattern for pattern in READERS if not fnmatch.filter(FILES, pattern)] == []
    assert {*" ".join(READERS.values()).split(), *READ_THE_COMMIT} - set(targets) == set()


@pytest.mark.parametrize(
    ("folder", "target"),
    [
        ("shared/tailcar/tests", "test-postgres"),
        ("tests/e2e/adoption", "test-adoption"),
        ("tests/e2e/rehearsal", "rehearse"),
        ("tests/e2e/wheels", "test-python-adoption"),
    ],
)
def test_each_page_that_a_target_s_tests_name_outdates_it(folder, target):
    source = "".join((PROJECT / file).read_text() for file in fnmatch.filter(FILES, f"{folder}/*"))
    named = set(re.findall(r'"[./]*([\w/-]+\.md)"', source)) & set(FILES)

    assert named
    assert [page for page in named if not reads(target, page)] == []
