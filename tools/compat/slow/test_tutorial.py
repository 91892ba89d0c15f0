"""What the release taught its users, beyond the tests of its examples."""

import unittest

from tools.compat.workspace import RELEASE, released_examples
from tools.stack import walk


class Tutorial(unittest.TestCase):
    def test_every_command_of_the_released_page_prints_what_it_says(self):
        walk.walk(RELEASE.root / "docs/extending.md")

    def test_released_workflow_consumer_compiles(self):
        released_examples().cargo("check", "--workspace", "--bin=documents-consumer")
