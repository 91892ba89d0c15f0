"""The `__main__` of a package of tests that need SAM."""

import signal
import sys
import unittest
import warnings

from . import tools
from .paths import PROJECT


def main(package: str) -> int | str:
    """Runs the tests whose names contain one of the arguments, or all. A word that matches none is an error."""
    # Treated like Ctrl-C, so that the servers are stopped too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    tools.enter(package, sys.argv[1:], with_sam=True)
    warnings.simplefilter("ignore", ResourceWarning)  # servers outlive their Popen on purpose

    def find(words: list[str]) -> unittest.TestSuite:
        loader = unittest.TestLoader()
        loader.testNamePatterns = [f"*{word}*" for word in words] or None
        return loader.discover(str(PROJECT / package.replace(".", "/")), top_level_dir=str(PROJECT))

    if unknown := [word for word in sys.argv[1:] if not find([word]).countTestCases()]:
        return f"no test matches {' '.join(unknown)}"
    return int(not unittest.TextTestRunner(verbosity=2).run(find(sys.argv[1:])).wasSuccessful())
