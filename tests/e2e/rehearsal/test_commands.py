"""The commands in tools/stack/rehearsal/README.md."""

import subprocess
import unittest

import pytest

from tools.stack import sam, servers, walk
from tools.stack.paths import PROJECT


@pytest.mark.usefixtures("built")
class Commands(unittest.TestCase):
    def test_every_command_in_the_rehearsal_page_prints_what_the_page_says(self):
        with servers.temporary() as (now, path):
            environment = sam.environment(servers.variables(now, path))
            walk.follow(PROJECT / "tools/stack/rehearsal/README.md", PROJECT, environment, stderr=subprocess.STDOUT)
