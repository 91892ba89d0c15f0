"""Runs the tests whose names contain one of the arguments, or all."""

import signal
import sys
import unittest

from tools.stack import tools
from tools.stack.paths import PROJECT

if __name__ == "__main__":
    # Treated like Ctrl-C, so that the servers are stopped too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    tools.enter("tools.deployed", sys.argv[1:], with_sam=True)
    patterns = [f"-k{name}" for name in sys.argv[1:]]
    folders = ["-s", str(PROJECT / "tools/deployed"), "-t", str(PROJECT)]
    unittest.main(None, argv=["deployed", "discover", "-v", *folders, *patterns], warnings="ignore")
