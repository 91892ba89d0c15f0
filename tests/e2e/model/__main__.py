"""Runs the tests of this package, or those that have one of the arguments in their name."""

import sys
import unittest

from tools.stack import tools

if __name__ == "__main__":
    tools.enter("tools.model", sys.argv[1:])
    arguments = ["tools.model", "-v", *(f"-k{word}" for word in sys.argv[1:])]
    unittest.main("tools.model.test_local", argv=arguments, warnings="ignore")  # servers outlive their Popen on purpose
