"""Runs the checks, up to the first that fails."""

import sys

from tools.stack import tools
from tools.stack.say import Failed, say

if __name__ == "__main__":
    try:
        tools.enter("tools.checks", [])
        from . import features, manual, mistakes, python  # imported late: their packages exist only in the environment

        python.check()
        features.check()
        mistakes.check()
        manual.check()
    except Failed as failed:
        say(f"\n{failed}")
        sys.exit(1)
