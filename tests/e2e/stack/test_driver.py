"""Tests of the commands' helpers, without servers."""

import os
import subprocess
import sys
import unittest

from tools.stack import process


class Driver(unittest.TestCase):
    def test_process_ends_with_its_children_but_not_one_that_got_its_id_later(self):
        identity = process.start(["sh", "-c", "sleep 60 & wait"], os.devnull)
        self.addCleanup(process.end, identity)
        process.end({**identity, "started": identity["started"] - 60})
        shell = process.find(identity)
        while not (children := shell.children()):
            pass
        child = {"pid": children[0].pid, "started": children[0].create_time()}
        self.assertIsNotNone(process.find(child))
        process.end(identity)
        self.assertIsNone(process.find(identity))
        # `find` ignores a zombie. The orphaned child stays one until init collects it, which can take seconds.
        self.assertIsNone(process.find(child))

    def test_unknown_command_shows_the_commands_and_fails(self):
        shown = subprocess.run([sys.executable, "-m", "tools.stack", "dance"], capture_output=True, text=True, check=False)
        self.assertEqual(shown.returncode, 2)
        self.assertIn("run -- COMMAND", shown.stdout)
