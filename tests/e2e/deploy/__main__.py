"""Runs the tests whose names contain one of the arguments, or all."""

import sys

from tools.stack import testing

if __name__ == "__main__":
    sys.exit(testing.main("tools.deployed"))
