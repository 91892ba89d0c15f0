"""Checks that programs written for a release, and the data that it stored, work with this checkout."""

import argparse
import signal
import sys
import unittest

from tools.stack import tools
from tools.stack.say import Failed, say


def main() -> int:
    parser = argparse.ArgumentParser(prog="python3 -m tools.compat", description=__doc__)
    parser.add_argument("--quick", action="store_true", help="take only the last release, and no check that installs a tool")
    parser.add_argument("names", nargs="*", help="run only the checks whose name or release contains one of these words")
    arguments = parser.parse_args()
    # Treated like Ctrl-C, so that the servers are stopped too.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    try:
        tools.enter("tools.compat", sys.argv[1:])
        from . import suite  # imported late: its packages exist only in the environment

        checks = suite.load(arguments.names, quick=arguments.quick)
        return 0 if unittest.TextTestRunner(verbosity=2).run(checks).wasSuccessful() else 1
    except Failed as failed:
        say(f"\n{failed}")
        return 1
    except KeyboardInterrupt:
        say("\ninterrupted")
        return 130


if __name__ == "__main__":
    sys.exit(main())
