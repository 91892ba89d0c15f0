"""Checks that programs written for the last release, and the data that it stored, work with this checkout."""

import argparse
import signal
import sys
import unittest

from tools.stack import tools
from tools.stack.paths import PROJECT
from tools.stack.say import Failed, say


def main() -> int:
    parser = argparse.ArgumentParser(prog="python3 -m tools.compat", description=__doc__)
    parser.add_argument("--quick", action="store_true", help="leave out the checks that install tools or rebuild dependencies")
    parser.add_argument("names", nargs="*", help="run only the checks whose names contain one of these words")
    arguments = parser.parse_args()
    # Treated like Ctrl-C, so that the servers are stopped too.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    try:
        tools.enter("tools.compat", sys.argv[1:])
        return 0 if run(arguments.names, quick=arguments.quick) else 1
    except Failed as failed:
        say(f"\n{failed}")
        return 1
    except KeyboardInterrupt:
        say("\ninterrupted")
        return 130


def run(names: list[str], *, quick: bool) -> bool:
    from tools.stack.rehearsal import release  # imported late: its packages exist only in the environment

    release.source()  # a shallow clone gets one message, not a stack trace for each check
    loader, suite = unittest.TestLoader(), unittest.TestSuite()
    loader.testNamePatterns = [f"*{name}*" for name in names] or None
    for folder in ["quick"] if quick else ["quick", "slow"]:
        suite.addTests(loader.discover(str(PROJECT / "tools/compat" / folder), top_level_dir=str(PROJECT)))
    if not suite.countTestCases():
        raise Failed(f"no check matches {' '.join(names)}")
    return unittest.TextTestRunner(verbosity=2).run(suite).wasSuccessful()


if __name__ == "__main__":
    sys.exit(main())
