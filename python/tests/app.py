"""The pipeline of the tests that start processes. A job's name says what it does."""

import ast
import asyncio
import multiprocessing
import os
import signal
import time
from pathlib import Path

import tailcar
from drivers import WORK, Work, load

driver = load(os.environ.get("DRIVER", "psycopg"))
pipeline = driver.pipeline()
if schedule := os.environ.get("SCHEDULE"):
    pipeline.every(schedule, WORK, Work("tick"), group=os.environ.get("GROUP"))
if limit := os.environ.get("LIMIT"):
    pipeline.limit("work", **ast.literal_eval(limit))

events = tailcar.Pipeline(event_queues=["audit"])


if os.environ.get("THREADS"):

    @pipeline.external(tailcar.JobType("calls", Work, destination="work"))
    def call(job):
        time.sleep(0.2)
        Path(os.environ["CALLS_IN"], job.id).touch()

    @pipeline.external(tailcar.JobType("awaits", Work, destination="work"))
    async def call_async(job):
        await asyncio.to_thread(call, job)


@pipeline.transaction(WORK)
def work(job, db):
    driver.write(job, db)
    time.sleep(float(os.environ.get("PAUSE", "0")))
    name = job.payload.name
    if name == "kill" and job.attempt == 1:
        os.kill(os.getpid(), signal.SIGKILL)
    if name.startswith("flaky") and job.attempt == 1:
        raise ValueError("once")
    if name.endswith("/forks"):
        fork = multiprocessing.get_context("fork")
        with fork.Pool(1) as pool:
            pool.apply_async(time.sleep, [600]).wait(0.5)
        fork.Process(target=time.sleep, args=[600]).start()
    if name.startswith("/"):
        Path(name).write_text(str(os.getpid()))
        while Path(name).exists() and job.attempt == 1:
            time.sleep(0.01)
