"""Jobs a second beside Procrastinate, with a handler that writes one row. `make bench-python` runs it.

Each queue works off a backlog with a number of processes, which have started before the clock does. Tailcar's consumers are given
messages in batches of ten, as by Lambda. Procrastinate's workers find their own jobs, and commit the row by itself.
"""

import asyncio
import logging
import multiprocessing
import os
import statistics
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from multiprocessing.synchronize import Barrier
from typing import Any

import procrastinate
import psycopg
import tailcar
from tailcar import _batch
from tailcar._consumer import Consumer
from tailcar._deadline import Deadline
from tailcar._login import Login

URL = os.environ["DATABASE_URL"]
JOBS, ROUNDS = int(os.environ.get("JOBS", "4000")), int(os.environ.get("ROUNDS", "3"))
BATCH_SIZE = 10
INSERT = "insert into effect values (%s)"


@dataclass
class Work:
    number: int


# It warns that its app is in the main module, which matters only for tasks without a name.
logging.getLogger("procrastinate").setLevel(logging.ERROR)

work = tailcar.JobType("work", Work)
pipeline = tailcar.Pipeline()
connector = procrastinate.PsycopgConnector(conninfo=URL, min_size=4, max_size=16)
app = procrastinate.App(connector=connector)


@pipeline.transaction(work)
def write(job: tailcar.Job[Work], db: psycopg.Connection) -> None:
    db.execute(INSERT, [job.payload.number])


@app.task(name="work")
async def write_async(number: int) -> None:
    async with connector.pool.connection() as db:
        await db.execute(INSERT, [number])


def fill_tailcar(db: psycopg.Connection) -> None:
    with db.transaction():
        for number in range(JOBS):
            work.enqueue(db, Work(number))


def fill_procrastinate(_: psycopg.Connection) -> None:
    async def fill() -> None:
        jobs: list[dict[str, Any]] = [{"number": number} for number in range(JOBS)]
        async with app.open_async():
            await write_async.batch_defer_async(*jobs)

    asyncio.run(fill())


def consume(number: int, processes: int, started: Barrier) -> None:
    consumer = Consumer(pipeline, Login(os.environ).parameters)
    with psycopg.connect(URL) as db:
        bodies = db.execute("select body from tailcar_outbox.outbox_event order by sequence").fetchall()[number::processes]
    records = [{"messageId": "any", "body": body} for (body,) in bodies]
    started.wait()
    for first in range(0, len(records), BATCH_SIZE):
        _batch.consume(consumer, "work", {"Records": records[first : first + BATCH_SIZE]}, Deadline(45, 10))


def run_worker(concurrency: int, _number: int, _processes: int, started: Barrier) -> None:
    async def run() -> None:
        async with app.open_async():
            started.wait()
            await app.run_worker_async(concurrency=concurrency, wait=False, listen_notify=False)

    asyncio.run(run())


def measure(fill: Callable[[psycopg.Connection], None], drain: Callable[[int, int, Barrier], None], processes: int) -> float:
    with psycopg.connect(URL, autocommit=True) as db:
        db.execute("truncate effect, tailcar_outbox.job, procrastinate_jobs cascade")
        fill(db)
        db.execute("vacuum analyze")
        context = multiprocessing.get_context("spawn")
        started = context.Barrier(processes + 1)
        running = [context.Process(target=drain, args=(number, processes, started)) for number in range(processes)]
        for process in running:
            process.start()
        started.wait(60)
        began = time.perf_counter()
        while db.execute("select count(*) from effect").fetchone() != (JOBS,):
            if not any(process.is_alive() for process in running) and db.execute("select count(*) from effect").fetchone() != (
                JOBS,
            ):
                raise RuntimeError("not every job has written one row")
            time.sleep(0.05)
        seconds = time.perf_counter() - began
        for process in running:
            process.join()
    return JOBS / seconds


def main() -> None:
    subprocess.run(["tailcar", "migrate"], check=True, capture_output=True)
    with psycopg.connect(URL) as db:
        db.execute("create table effect (number integer not null)")
        db.execute(app.schema_manager.get_schema())
    settings: dict[str, tuple[Any, Any, int]] = {f"Tailcar, {count} processes": (fill_tailcar, consume, count) for count in (2, 8)}
    for count, each in ((2, 1), (2, 4), (8, 1), (2, 16)):
        settings[f"Procrastinate, {count} processes of {each}"] = (fill_procrastinate, partial(run_worker, each), count)
    # In turns, so that a busy minute of the machine reaches all of them.
    rounds = [{name: measure(*setting) for name, setting in settings.items()} for _ in range(ROUNDS)]
    medians = {name: statistics.median(rates[name] for rates in rounds) for name in settings}
    for name, rate in medians.items():
        print(f"{name:40} {rate:6.0f} jobs a second")
    ours, theirs = (max(rate for name, rate in medians.items() if name.startswith(queue)) for queue in ("Tailcar", "Procrastinate"))
    print(f"The best of Tailcar is {ours / theirs:.2f} times the best of Procrastinate; the goal is 1.0.")


if __name__ == "__main__":
    main()
