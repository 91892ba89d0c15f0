"""The pipeline of the worker's tests, without an ORM's start-up time. A job's payload is the code of its first attempt."""

import ast
import asyncio
import atexit
import os
import time
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path

import tailcar


@dataclass
class Code:
    source: str = ""
    in_hook: str = ""


WRITES = tailcar.JobType("writes", Code, destination="work")
CALLS = tailcar.JobType("calls", Code, destination="work")
TIMED = tailcar.JobType("timed", Code, destination="work")
TIMED_CALLS = tailcar.JobType("timed-calls", Code, destination="work")
AWAITS = tailcar.JobType("awaits", Code, destination="work")
TIMED_AWAITS = tailcar.JobType("timed-awaits", Code, destination="work")
ISOLATED = tailcar.JobType("isolated", Code, destination="work")
ENDLESS = tailcar.JobType("endless", Code, destination="work")
OTHER = tailcar.JobType("other", Code)
pipeline = tailcar.Pipeline()


def note(name):
    with open(name, "a") as file:
        print(os.getpid(), file=file)


def wait_at(name):
    note(name)
    while Path(name).exists():
        time.sleep(0.02)


async def await_at(name):
    note(name)
    while Path(name).exists():
        await asyncio.sleep(0.02)


@pipeline.external(AWAITS)
@pipeline.external(TIMED_AWAITS, timeout=timedelta(seconds=2))
async def work_async(job):
    code = compile(job.payload.source if job.attempt == 1 else "", "<job>", "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
    if awaitable := eval(code, {"job": job, **globals()}):
        await awaitable


@pipeline.external(TIMED_CALLS, timeout=timedelta(seconds=2))
@pipeline.transaction(WRITES)
@pipeline.transaction(OTHER)
@pipeline.transaction(TIMED, timeout=timedelta(seconds=1))
@pipeline.transaction(ISOLATED, isolation="serializable")
@pipeline.external(CALLS)
@pipeline.external(ENDLESS, timeout=None)
def work(job, db=None):
    if db:
        db.execute("insert into effect (job_id) values (%s)", [job.id])
    if job.attempt == 1:
        exec(job.payload.source, {"db": db, "job": job, "atexit": atexit, **globals()})


@pipeline.around
@contextmanager
def hook(job):
    try:
        yield
    finally:
        exec(job.payload["in_hook"])
