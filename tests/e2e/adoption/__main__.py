"""Runs the tests whose names contain one of the arguments, or all. They use the last commit, not the working tree."""

import sys

from tools.stack import testing

if __name__ == "__main__":
    sys.exit(testing.main("tools.adoption"))
