"""A Citus cluster on loopback, from a PostgreSQL installation that has the extension."""

import os
import secrets
import signal
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from . import postgres, process, sql
from .say import Failed

NODES = 3
SETTINGS = {
    "shared_preload_libraries": "citus",
    "shared_buffers": "64MB",
    # A commit has to survive a crash of the server. The operating system does not crash, so fsync stays off.
    "synchronous_commit": "on",
    "citus.enable_statistics_collection": "off",
    "citus.local_hostname": "127.0.0.1",
    "citus.node_conninfo": "sslmode=disable",
    "citus.shard_count": "4",
    # The tests decide when prepared transactions are recovered.
    "citus.recover_2pc_interval": "-1",
}


def serve() -> int:
    """Prints the superuser's URL of each node, which a test then joins to a cluster.

    Reads the commands `crash NODE` and `start NODE`, and answers each with a line, until standard input ends.
    """
    with _cluster() as (folder, nodes):
        print(*(postgres.url(node, "postgres") for node in nodes), flush=True)
        for line in sys.stdin:
            match line.split():
                case ["crash", number]:
                    _crash(nodes[int(number)])
                case ["start", number]:
                    nodes[int(number)] = postgres.start(folder / number, SETTINGS)
                case _:
                    raise Failed(f"unknown command: {line}")
            print("done", flush=True)
    return 0


@contextmanager
def _cluster() -> Iterator[tuple[Path, list[dict[str, Any]]]]:
    nodes: list[dict[str, Any]] = []
    with tempfile.TemporaryDirectory(prefix="tailcar-citus-") as name:
        folder = Path(name)
        folder.chmod(0o755)  # PostgreSQL may have to run as another user
        # The nodes log in to each other as the superuser.
        os.environ["PGPASSWORD"] = password = secrets.token_hex(16)
        try:
            for number in range(NODES):
                nodes.append(postgres.start(folder / str(number), SETTINGS, password))
                sql.execute(nodes[-1], "create extension citus")
                # A cached connection to a node that has crashed since would fail the test's own next statement.
                sql.execute(nodes[-1], "alter role postgres set citus.max_cached_conns_per_worker = 0")
            yield folder, nodes
        finally:
            for node in nodes:
                _crash(node)


def _crash(node: dict[str, Any]) -> None:
    """An immediate shutdown: no transaction is ended, and the next start recovers from the log."""
    process.end(node, signal.SIGQUIT)
