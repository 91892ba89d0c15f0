"""`make bench`: compiles the queues, starts a PostgreSQL that waits for its disk, measures, and reports."""

import sys

from tools.stack import tools

if __name__ == "__main__":
    tools.enter("tools.bench", sys.argv[1:])
    from . import run  # imported late: its packages exist only in the environment

    sys.exit(run.run(sys.argv[1:]))
