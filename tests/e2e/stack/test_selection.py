"""A command that is asked for tests which do not exist fails."""

import subprocess
import sys

import pytest


@pytest.mark.parametrize("arguments", ["test-pages typo", "test-pages keyboard typo", "rehearse typo"])
def test_word_that_matches_no_test_is_an_error(arguments):
    ended = subprocess.run([sys.executable, "-m", "tools.stack", *arguments.split()], capture_output=True, text=True, check=False)
    assert ended.returncode != 0
    assert "no test matches typo" in ended.stderr
