"""Runs pgbouncer in front of a PostgreSQL."""

import os
import re
import shutil
import subprocess
from contextlib import contextmanager

from tools.stack import process
from tools.stack.say import Failed

from . import debian

OLDEST = (1, 21)
"""The first version that keeps prepared statements in transaction mode."""

LOGIN = """
[databases]
* = host=127.0.0.1 port={server} {connect_query}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {port}
unix_socket_dir =
auth_type = trust
auth_file = {users}
; Tests create users and log in as them.
auth_user = postgres
auth_dbname = postgres
auth_query = select rolname::text, '' from pg_roles where rolname = $1
"""
SETTINGS = """
pool_mode = transaction
; The functions use named prepared statements, which the pooler must know on every connection.
max_prepared_statements = 500
; Fewer than the tests have clients, so that they share connections, but enough for one test's open transactions.
; The model of groups needs the most: it reads while a snapshot is held, and three writers and a relay have not committed.
default_pool_size = 6
max_db_connections = 6
max_client_conn = 2000
; Set by the tests' own connection pools. Functions behind a pooler set nothing.
ignore_startup_parameters = extra_float_digits,options
; A test's database can be dropped only when the pooler has let go of it.
server_idle_timeout = 0.1
"""


def find() -> list[str]:
    """The command of the pgbouncer in PGBOUNCER, or else of this machine if it is new enough, or else from Debian."""
    named = os.environ.get("PGBOUNCER")
    for program in filter(None, map(shutil.which, [named] if named else ["pgbouncer", "/usr/sbin/pgbouncer"])):
        numbers = re.findall(r"\d+", subprocess.check_output([program, "--version"], text=True))
        if tuple(map(int, numbers[:2])) >= OLDEST:
            return [program]
    if named:
        raise Failed(f"{named} is not pgbouncer 1.21 or later")
    return debian.pgbouncer()


@contextmanager
def running(program, server, folder, pooling=SETTINGS, connect_query=""):
    """Yields the port of a pgbouncer in front of `server`. It runs `connect_query` on each new server connection."""
    port, settings, users = process.free_port(folder), folder / "pgbouncer.ini", folder / "users.txt"
    users.write_text(f'"postgres" "{server["password"]}"\n')
    connect_query = connect_query and f"connect_query='{connect_query}'"
    settings.write_text(LOGIN.format(server=server["port"], port=port, users=users, connect_query=connect_query) + pooling)
    user = ["-u", "nobody"] if os.geteuid() == 0 else []
    child = process.serve("pgbouncer", folder, port, lambda: process.listens(port), [*program, "-q", *user, settings])
    try:
        yield port
    finally:
        process.end(child)
