"""The release's examples and the program of its tutorial, unchanged, on today's crates."""

import unittest

from tools.compat.workspace import released_examples
from tools.stack import servers


class Examples(unittest.TestCase):
    def test_released_examples_and_tutorial_build_and_pass_their_tests(self):
        with servers.temporary() as (now, path):
            # With an integration test Cargo also builds the functions of its package.
            tests = [f"--test={name}" for name in ("documents", "greetings", "orders", "released_types")]
            released_examples().cargo("test", *tests, **servers.variables(now, path))
