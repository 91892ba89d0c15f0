"""Handlers drawn at random: a job that succeeds has the rows of one attempt, and any other job has none.

SEED and HANDLERS choose other cases, and more.
"""

import asyncio
import os
import random
import signal
import threading
import traceback
from collections import Counter
from contextlib import contextmanager, suppress

import django.db
import psycopg
import pytest
import sqlalchemy.orm
import tailcar
from asgiref.sync import sync_to_async
from drivers import LIBPQ
from subject import DRIVERS, WORK, Outbox, Work
from tailcar.sqlalchemy import SQLAlchemy

pytestmark = pytest.mark.slow
SEED = int(os.environ.get("SEED") or 1)
HANDLERS = int(os.environ.get("HANDLERS") or 60)
ATTEMPTS = 3
# With their weights.
STEPS = {
    "write": 6,
    "savepoint": 2,
    "undone_savepoint": 2,
    "awaited_thread": 2,
    "late_thread": 2,
    "racing_thread": 1,
    "late_task": 2,
    "commit": 1,
    "rollback": 1,
    "sql_commit": 0.5,
    "sql_rollback": 0.5,
    "swallowed_error": 0.5,
    "error": 2,
    "kill": 1,
}
WRITES = ("write", "savepoint", "awaited_thread")


def steps_of(name, attempt):
    draw = random.Random(f"{SEED} {name} {attempt}")
    return draw.choices(list(STEPS), STEPS.values(), k=draw.randint(1, 6))


class Undo(Exception):
    pass


class Attempt:
    """Has a method for each step. A row names its job, attempt and step."""

    def __init__(self, driver, job, leftovers):
        self.driver, self.job, self.leftovers = driver, job, leftovers
        self.steps = list(enumerate(steps_of(job.key, job.attempt)))

    def take(self, db, number, step):
        getattr(self, step)(db, f"insert into effect (job_id) values ('{self.job.key} {self.job.attempt} {number}')")

    def write(self, db, insert):
        self.driver.execute(db, insert)

    def savepoint(self, db, insert):
        with nested(db):
            self.write(db, insert)

    def undone_savepoint(self, db, insert):
        with suppress(Undo), nested(db):
            self.write(db, insert)
            raise Undo

    def awaited_thread(self, db, insert):
        self.racing_thread(db, insert).join()

    def racing_thread(self, db, insert):
        return started(self.driver.cursor(db), insert)

    def late_thread(self, db, insert):
        self.leftovers.append((self.driver.cursor(db), insert))

    late_task = late_thread

    def commit(self, db, _):
        with suppress(Exception):
            db.commit()

    def rollback(self, db, _):
        with suppress(Exception):
            db.rollback()

    def sql_commit(self, db, _):
        with suppress(Exception):
            self.driver.execute(db, "commit")

    def sql_rollback(self, db, _):
        self.driver.execute(db, "rollback")

    def swallowed_error(self, db, _):
        with suppress(Exception):
            self.driver.execute(db, "select 1 / 0")

    def error(self, *_):
        raise ValueError

    def kill(self, *_):
        os.kill(os.getpid(), signal.SIGKILL)


def started(cursor, sql):
    def run():
        with suppress(Exception):
            cursor.execute(sql)

    thread = threading.Thread(target=run)
    thread.start()
    return thread


def nested(db):
    if isinstance(db, sqlalchemy.orm.Session):
        return db.begin_nested()
    if isinstance(db, psycopg.Connection):
        return db.transaction()
    return django.db.transaction.atomic() if hasattr(db, "vendor") else plain_savepoint(db.cursor())


@contextmanager
def plain_savepoint(cursor):
    cursor.execute("savepoint own")
    try:
        yield
    except Undo:
        cursor.execute("rollback to own")


def pipeline_for(name, is_async, url, leftovers):
    driver, tasks = DRIVERS[name], []
    engine = sqlalchemy.create_engine(sqlalchemy.make_url(url).set(drivername=f"postgresql+{LIBPQ}"))
    routing = type("Routing", (sqlalchemy.orm.Session,), {"get_bind": lambda *_, **__: engine})
    pipeline = tailcar.Pipeline(SQLAlchemy(routing)) if name == "sqlalchemy" else driver.pipeline()

    def begin(job):
        while leftovers:
            started(*leftovers.pop()).join()
        return Attempt(driver, job, leftovers)

    def handle(job, db):
        attempt = begin(job)
        for number, step in attempt.steps:
            attempt.take(db, number, step)

    async def handle_async(job, db):
        attempt = begin(job)

        async def take(*step, after=None):
            if after:
                await after.wait()
            await (db.run_sync(attempt.take, *step) if name == "sqlalchemy" else sync_to_async(attempt.take)(db, *step))

        while tasks:
            go, task = tasks.pop()
            go.set()
            await asyncio.gather(task, return_exceptions=True)
        for number, step in attempt.steps:
            if step == "late_task":
                tasks.append((go := asyncio.Event(), asyncio.create_task(take(number, "write", after=go))))
            else:
                await asyncio.create_task(take(number, step))

    pipeline.transaction(WORK)(handle_async if is_async else handle)
    return pipeline


def consume_all(name, is_async, url):
    """Late threads write after their job, and once more during the next."""
    outbox, leftovers = Outbox(url), []
    pipeline = pipeline_for(name, is_async, url, leftovers)
    while job_id := outbox.value("select min(job_id) from tailcar_outbox.jobs where finished_at is null"):
        outbox.retry(pipeline, outbox.job(job_id))
        for leftover in leftovers:
            started(*leftover).join()


def exit_code_of(function, *arguments):
    if pid := os.fork():
        return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    try:
        function(*arguments)
        os._exit(0)
    finally:
        traceback.print_exc()
        os._exit(1)


def kept_steps(steps, name):
    """The numbers of those whose rows a successful attempt must have. Only a session's rollback lets a job succeed."""
    committed, pending = [], []
    for number, step in enumerate(steps):
        if step in WRITES:
            pending.append(number)
        elif name == "sqlalchemy" and step in ("commit", "rollback"):
            committed, pending = committed + (pending if step == "commit" else []), []
    return committed + pending


@pytest.mark.parametrize(("name", "is_async"), [*((name, False) for name in DRIVERS), ("sqlalchemy", True), ("django", True)])
@pytest.mark.usefixtures("persistent")
def test_succeeded_job_has_the_rows_of_one_attempt_and_any_other_has_none(outbox, name, is_async):
    ids = [outbox.add(str(number), tailcar.JobType("work", Work, max_attempts=ATTEMPTS)) for number in range(HANDLERS)]

    while code := exit_code_of(consume_all, name, is_async, outbox.url):
        assert code == -signal.SIGKILL

    jobs, rows = list(map(outbox.job, ids)), [text.split() for (text,) in outbox.db.execute("select job_id from effect")]
    for job in jobs:
        found = Counter((int(attempt), int(number)) for key, attempt, number in rows if key == job.job_key)
        steps = steps_of(job.job_key, job.attempt_count) if job.status == "SUCCEEDED" else []
        certain = Counter((job.attempt_count, number) for number in kept_steps(steps, name))
        possible = Counter((job.attempt_count, number) for number, step in enumerate(steps) if step == "racing_thread")
        assert found - possible == certain, f"SEED={SEED}: {[steps_of(job.job_key, 1 + each) for each in range(ATTEMPTS)]}"
    assert {job.status for job in jobs} == {"SUCCEEDED", "DEAD"}
