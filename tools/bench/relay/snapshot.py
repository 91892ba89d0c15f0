"""Has a relay of 128 MB send 170 jobs a second while a snapshot is held, as by a backup.

As in a stack, an invocation begins each minute and lasts for 75 s, so two sandboxes take turns. A deploy replaces both near the
end, when the dead rows are many. Once a minute, a writer commits a job whose transaction began three minutes before.
"""

import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

from pg8000.native import Connection

from tools.stack.say import Failed

from ..tables import table
from .sandbox import DESTINATIONS, ENQUEUE, sandbox

COMMITS_PER_S, JOBS_PER_COMMIT = 10, 17
SIZE_MB, LINGER_S = 128, 75
LATE_MINUTES = 3
DEPLOY_MINUTES_LEFT = 5

ENQUEUE_LATE = "insert into late (job_id) select job_id from tailcar_enqueue_job('news')"
COMMIT_LATE = "update late set committed_at = clock_timestamp() where committed_at is null; commit"
WAITS = """
    select case when committed_at is null then floor(date_part('epoch', created_at - :began) / 60)::integer + 1 end,
           percentile_cont('{0.5, 0.99, 1}'::float8[])
               within group (order by date_part('epoch', sent_at - coalesce(committed_at, created_at)))
      from outbox
      left join late using (job_id)
     group by 1
     order by 1"""


def run(db: Connection, connect: Callable[[], Connection], url: str, minutes: int) -> None:
    db.run('create table late (job_id text collate "C", committed_at timestamptz)')
    with ExitStack() as stack, ThreadPoolExecutor() as beside:
        backup, *others = (stack.enter_context(closing(connect())) for _ in range(1 + LATE_MINUTES))
        backup.run("begin isolation level repeatable read; select from job")
        writers, invocations = deque(others), []
        [[began]], start = db.run("select now()"), time.monotonic()
        for minute in range(minutes):
            if minute in {0, minutes - DEPLOY_MINUTES_LEFT}:
                relays = [stack.enter_context(sandbox(url, SIZE_MB, LINGER_S)) for _ in range(2)]
            invocations.append(beside.submit(relays[minute % 2].invoke, {}))
            writers.rotate()
            writers[0].run(f"{COMMIT_LATE}; begin; {ENQUEUE_LATE}")
            _flow(db, start + 60 * minute)
        for invocation in invocations:
            invocation.result()
    if db.run("select from outbox where send_at is not null limit 1"):
        raise Failed("the relay has not sent everything")
    rows = [[minute or "late commits", *(f"{1000 * wait:,.0f}" for wait in waits)] for minute, waits in db.run(WAITS, began=began)]
    table(["minute", "ms until sent, median", "99th percentile", "longest"], rows)


def _flow(db: Connection, start: float) -> None:
    """Enqueues the jobs of the minute that begins at `start`."""
    for number in range(60 * COMMITS_PER_S):
        time.sleep(max(0, start + number / COMMITS_PER_S - time.monotonic()))
        db.run(ENQUEUE, to=DESTINATIONS, first=1, last=JOBS_PER_COMMIT)
