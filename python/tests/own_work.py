"""A service whose jobs run the code in their payloads, with SQLAlchemy as a Flask or FastAPI service has it.

DRIVER chooses what the pipeline is given. test_own_work.py runs it in each host.
"""

import asyncio  # noqa: F401
import contextvars
import decimal  # noqa: F401
import logging
import os
import threading  # noqa: F401
import time  # noqa: F401
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, contextmanager, suppress  # noqa: F401
from dataclasses import dataclass
from datetime import timedelta

import psycopg
import sqlalchemy as sa
import tailcar
from sqlalchemy import orm
from tailcar.sqlalchemy import SQLAlchemy

URL = os.environ["DATABASE_URL"]
engine = sa.create_engine(sa.make_url(URL).set(drivername="postgresql+psycopg"), pool_size=1, max_overflow=20)
Sessions = orm.sessionmaker(engine)
Scoped = orm.scoped_session(Sessions)
lasting = Sessions()
background = ThreadPoolExecutor(1)
tenant, region = contextvars.ContextVar("tenant", default=None), contextvars.ContextVar("region", default=None)


class Row(orm.declarative_base()):
    __tablename__ = "effect"
    id = sa.Column(sa.Integer, primary_key=True)
    job_id = sa.Column(sa.Text)


@dataclass
class Code:
    source: str
    in_hook: str = ""


@sa.event.listens_for(engine, "connect")
def choose_region(raw, _):
    raw.execute("set app.region = 'eu'; set timezone = 'Europe/Berlin'")
    raw.commit()


@asynccontextmanager
async def lifespan():
    region.set("eu")
    yield


def note(seen):
    with psycopg.connect(URL) as db:
        db.execute("insert into tenant.effect (job_id) values (%s)", [repr(seen)])


def credit(name="credit"):
    with Sessions.begin() as session:
        session.add(Row(job_id=name))


class ToTable(logging.Handler):
    def emit(self, record):
        credit(record.getMessage())


(audit := logging.Logger("audit")).addHandler(ToTable())
never = tailcar.JobType("never", Code)


async def enqueue_async():
    async with await psycopg.AsyncConnection.connect(URL) as other:
        await never.enqueue_async(other, Code(""))


def run(job, db=None):
    exec(job.payload.source, globals() | {"job": job, "db": db})


async def run_async(job):
    exec("async def body():\n" + "".join(f"    {line}\n" for line in job.payload.source.splitlines()), names := dict(globals()))
    await names["body"]()


drivers = {"scoped": lambda: SQLAlchemy(Scoped), "bare": SQLAlchemy, "psycopg": lambda: None}
pipeline = tailcar.Pipeline(drivers[os.environ.get("DRIVER", "scoped")](), lifespan=lifespan)
for name, timeout in (("", None), ("timed ", timedelta(seconds=1))):
    pipeline.transaction(tailcar.JobType(f"{name}transaction", Code, destination="work"), timeout=timeout)(run)
    pipeline.external(tailcar.JobType(f"{name}external", Code, destination="work"), timeout=timeout)(run)
    pipeline.external(tailcar.JobType(f"{name}async", Code, destination="work"), timeout=timeout)(run_async)


@pipeline.around
@contextmanager
def hook(job):
    exec(job.payload["in_hook"])
    yield
