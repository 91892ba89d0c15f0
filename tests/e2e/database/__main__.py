"""Tests of database connections that need their own server.

    python3 -m tools.database tls        a PostgreSQL with TLS, a private authority and passwords: which certificates
                                         are trusted, and when a function reads its secret again
    python3 -m tools.database pooler     the store's tests through pgbouncer in transaction mode
    python3 -m tools.database versions   the same on PostgreSQL 14 and 18, or on the versions or bin folders that follow
    python3 -m tools.database own-schema the same on an outbox that `tailcar migrate` has installed
    python3 -m tools.database citus      crashes and refusals on a Citus cluster, or only the tests whose words follow
    python3 -m tools.database server     an empty server for one test, until standard input ends
    python3 -m tools.database cluster    the same for a Citus cluster, whose nodes the test can crash
"""

import sys

from tools.stack import tools
from tools.stack.say import Failed

if __name__ == "__main__":
    tools.enter("tools.database", sys.argv[1:])
    from . import citus, ways  # imported late: its packages exist only in the environment

    commands = {"tls": ways.tls, "pooler": ways.pooler, "versions": ways.versions, "server": ways.server}
    commands |= {"own-schema": ways.own_schema, "citus": citus.test, "cluster": citus.serve}
    try:
        sys.exit(commands[sys.argv[1]](*sys.argv[2:]))
    except Failed as failed:
        sys.exit(str(failed))
