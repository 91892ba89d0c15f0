"""A command that is asked for tests which do not exist fails."""

import subprocess
import sys

import pytest


@pytest.mark.parametrize("arguments", ["pages typo", "pages keyboard typo", "rehearsal typo"])
def test_word_that_matches_no_test_is_an_error(arguments):
    folder, _, words = arguments.partition(" ")
    command = [sys.executable, "-m", "tools.stack", "pytest", f"tests/e2e/{folder}", f"--only={words}"]
    ended = subprocess.run(command, capture_output=True, text=True, check=False)
    assert ended.returncode != 0
    assert "no test matches typo" in ended.stderr
