"""Has the relay send a steady flow of jobs, a backlog of them, and a backlog of large events."""

import os
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from functools import partial

from pg8000.native import Connection

from tools.stack import migrations, postgres, servers, sql
from tools.stack.paths import HOME, PROJECT
from tools.stack.say import CARGO_COUNTS, Failed, run_logged, step

from ..function import Function
from ..tables import table
from . import snapshot
from .sandbox import DESTINATIONS, ENQUEUE, sandbox
from .worker import Comparison

SIZES_MB = (128, 256)
FLOW_PER_MINUTE, FLOW_S = 10_000, 20
BACKLOG = 20_000
LARGE_EVENTS, LARGE_BYTES = 400, 250_000

PUBLISH = "select tailcar_publish('news', repeat('x', :bytes::integer)) from generate_series(1, :events::integer)"
WAITS = """select percentile_cont('{0.5, 0.99}'::float8[]) within group (order by date_part('epoch', sent_at - created_at))
             from outbox"""


def run() -> None:
    of_worker = os.environ.get("ONLY") == "worker"
    is_optimised = not of_worker or os.environ.get("OPTIMISED") != "false"
    with step("Compiling the relay") as compiling:
        build = ["cargo", "build", "--bin=relay", *["--release"] * is_optimised, *["--workspace", "--bin=subject"] * of_worker]
        run_logged(build, HOME / "logs/bench.log", compiling, cwd=PROJECT, env={**os.environ, **CARGO_COUNTS})
    with servers.temporary(["postgres"]) as (now, _):
        server = now["postgres"]
        migrations.apply(server, servers.DATABASE)
        sql.execute(server, f"alter database {servers.DATABASE} set search_path = public, tailcar_outbox")
        login = {"host": "127.0.0.1", "port": server["port"], "password": server["password"], "database": servers.DATABASE}
        with closing(Connection("postgres", **login)) as db:
            url = postgres.url(server, servers.DATABASE)
            if of_worker:
                Comparison(db, url, PROJECT / "target" / ("release" if is_optimised else "debug")).run()
                return
            if minutes := os.environ.get("SNAPSHOT_MINUTES"):
                snapshot.run(db, partial(Connection, "postgres", **login), url, int(minutes))
                return
            rows = [Trial(db, url, size).row() for size in SIZES_MB]
    waits = f"ms until sent at {FLOW_PER_MINUTE:,} a minute, p50 / p99"
    table(["MB", waits, "jobs a minute from a backlog", "peak MB", "with large events"], rows)


class Trial:
    def __init__(self, db: Connection, url: str, size_mb: int) -> None:
        self._db, self._url, self._size_mb = db, url, size_mb

    def row(self) -> list[object]:
        with self._relay(linger_s=FLOW_S + 5) as relay, ThreadPoolExecutor() as beside:
            running = beside.submit(relay.invoke, {})
            time.sleep(2)
            self._flow()
            running.result()
            [[waits]] = self._db.run(WAITS)
        with self._relay(linger_s=0) as relay:
            self._db.run(ENQUEUE, to=DESTINATIONS, first=1, last=BACKLOG)
            began = time.monotonic()
            relay.invoke({})
            rate, peak = BACKLOG * 60 / (time.monotonic() - began), relay.peak_mb()
            self._db.run(PUBLISH, bytes=LARGE_BYTES, events=LARGE_EVENTS)
            relay.invoke({})
            large_peak = relay.peak_mb()
        return [self._size_mb, " / ".join(f"{1000 * wait:,.0f}" for wait in waits), f"{rate:,.0f}", round(peak), round(large_peak)]

    def _flow(self) -> None:
        began = time.monotonic()
        for number in range(FLOW_PER_MINUTE * FLOW_S // 60):
            time.sleep(max(0, began + number * 60 / FLOW_PER_MINUTE - time.monotonic()))
            self._db.run(ENQUEUE, to=DESTINATIONS, first=number, last=number)

    @contextmanager
    def _relay(self, linger_s: int) -> Iterator[Function]:
        self._db.run("truncate job, integration_event")
        with sandbox(self._url, self._size_mb, linger_s) as relay:
            yield relay
        if self._db.run("select from tailcar_messages where is_unsent limit 1"):
            raise Failed(f"a relay of {self._size_mb} MB has not sent everything")
