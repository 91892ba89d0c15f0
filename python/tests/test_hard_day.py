"""The manual's recipes in each host: one job fails in the middle, others follow in the same process, and ten run in threads."""

import json

import manual
import pytest
import tailcar
from drivers import WORK, Work
from hosts import HOSTS, Host
from subject import until
from test_job_sessions import IDLE, ROWS

pytestmark = pytest.mark.slow


def recipe(page, words):
    [code] = [code for _, code in manual.blocks(page) if words in code]
    return code


@pytest.fixture(params=HOSTS)
def host(request, outbox, start, tmp_path):
    return Host(request.param, outbox, start, tmp_path)


SERVICE = """
import asyncio, flask, flask_sqlalchemy, sqlalchemy.ext.asyncio as aio, tailcar
from drivers import WORK, Work
from drivers.with_sqlalchemy import Effect
from hard_day import *
from tailcar.sqlalchemy import SQLAlchemy

app = flask.Flask("shop")
app.config["SQLALCHEMY_DATABASE_URI"] = url
db = flask_sqlalchemy.SQLAlchemy(app)

def begin(session, job):
    session.add(Effect(job_id=job.key))
    session.flush()

def end(session, job):
    if job.key == "duplicate" and job.attempt == 1:
        session.add(Effect(id=0, job_id="taken"))
    if job.key == "unsent" and job.attempt == 1:
        raise ConnectionError("the mail server is down")
    if job.key != "uncommitted":
        session.commit()
"""
PLAIN = """
@pipeline.external(WORK)
def work(job):
    begin(db.session, job), crowd(), end(db.session, job)
"""
ASYNC = """
@pipeline.external(WORK)
async def work(job):
    begin(db.session, job), await crowd_async(), end(db.session, job)
"""
WITH_TRANSACTION = """
pipeline.transaction(tailcar.JobType("writes", Work, destination="work"))(lambda job, _: begin(db.session, job))
"""
RELEASED = "app.app_context().push()\npipeline = tailcar.Pipeline(SQLAlchemy(db.session))\n"
WITHOUT_DRIVER = """
app.app_context().push()
pipeline = tailcar.Pipeline()

@pipeline.transaction(tailcar.JobType("writes", Work, destination="work"))
def writes(job, connection):
    connection.execute("insert into effect (job_id) values (%s)", [job.key])
"""
BY_THREAD = """
db.session = sqlalchemy.orm.scoped_session(sqlalchemy.orm.sessionmaker(sqlalchemy.create_engine(url)))
pipeline = tailcar.Pipeline(SQLAlchemy(db.session))
"""
BY_TASK = """
db.session = aio.async_scoped_session(aio.async_sessionmaker(aio.create_async_engine(url)), asyncio.current_task)
pipeline = tailcar.Pipeline(SQLAlchemy(db.session))

@pipeline.external(WORK)
async def work(job):
    await db.session().run_sync(begin, job), await crowd_async(), await db.session().run_sync(end, job)

@pipeline.transaction(tailcar.JobType("writes", Work, destination="work"))
async def writes(job, session):
    await db.session().run_sync(begin, job)
"""
SCOPED = {
    "flask": lambda: recipe("python.md", "app_context") + PLAIN + WITH_TRANSACTION,
    "flask async": lambda: recipe("python.md", "app_context") + ASYNC + WITH_TRANSACTION,
    "flask of 0.1.5": lambda: RELEASED + PLAIN + WITH_TRANSACTION,
    "flask without the driver": lambda: WITHOUT_DRIVER + PLAIN,
    "by thread async": lambda: BY_THREAD + ASYNC + WITH_TRANSACTION,
    "by task": lambda: BY_TASK,
}


@pytest.mark.parametrize(
    ("host", "scope"), [*((host, scope) for host in HOSTS for scope in SCOPED), ("local run", "flask of 0.1.5")], indirect=["host"]
)
def test_scoped_session_carries_nothing_from_one_job_to_another(outbox, host, scope):
    outbox.db.execute("insert into effect values (0, 'taken')")
    committed = ["unsent", "duplicate", *map(str, range(10))]
    for key in ["uncommitted", *committed]:
        WORK.enqueue(outbox.db, Work(), key=key)
    tailcar.JobType("writes", Work, destination="work").enqueue(outbox.db, Work(), key="writes")

    host.run(SERVICE + SCOPED[scope]())

    assert (host.statuses(), sorted(outbox.value(ROWS))) == ({"SUCCEEDED": 13, "DEAD": 1}, sorted(["taken", "writes", *committed]))
    assert [error.partition(":")[0].partition(",")[0] for error in host.failures()] == [
        "ConnectionError",
        "IntegrityError",
        "the handler returned without committing a session",
    ]
    until(lambda: outbox.value(IDLE) == 0, 20)


def add(outbox, job_type, payload, destination=None):
    """Twelve jobs. `payload` is the arguments of `jsonb_build_object`, in which `n` counts them."""
    enqueue = f"tailcar_outbox.tailcar_enqueue_job(%s, jsonb_build_object({payload}), destination => %s)"
    outbox.db.execute(f"select from generate_series(1, 12) as n, lateral {enqueue}", [job_type, destination or job_type])


def run_hardened(host, source, *, jobs, types):
    host.run(f"{source}\nfrom hard_day import harden\nharden(pipeline)")
    assert (host.statuses(), host.failures()) == ({"SUCCEEDED": jobs}, types * ["ConnectionError: in the middle"])


BONUSES = """
import contextlib, dataclasses, types, psycopg, tailcar
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import timedelta
from hard_day import *

@dataclasses.dataclass
class Bonus:
    user_id: int

async def send(user_id, idempotency_key):
    record(user_id)

BonusMail, mailer = Bonus, types.SimpleNamespace(send=send)
bonus, bonus_mail = (tailcar.JobType(name, Bonus, destination="accounts") for name in ("bonus", "bonus-mail"))
"""
ACCOUNT = """
from sqlalchemy.ext.asyncio import AsyncSession, async_sessionmaker, create_async_engine
from sqlalchemy.orm import Session, sessionmaker
from tailcar.sqlalchemy import SQLAlchemy
"""
DJANGO = """
import django, sys
from django.conf import settings
from django.core.mail.backends.base import BaseEmailBackend
from django.db import models
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.models import F
from tailcar.django import Django

settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "CONN_MAX_AGE": 600}},
    TASKS={"default": {"BACKEND": "tailcar.django.tasks.Backend", "QUEUES": ["default", "mail"]}},
    EMAIL_BACKEND="jobs.Mails",
)
django.setup()
pipeline = tailcar.Pipeline(Django())

def model(name, table, **fields):
    meta = type("Meta", (), {"app_label": "shop", "db_table": table})
    return type(name, (models.Model,), {"__module__": __name__, "Meta": meta, **fields})

Account = model("Account", "account", id=models.IntegerField(primary_key=True, db_column="user_id"), cents=models.IntegerField())
"""
MAILS = "pipeline.external(bonus_mail)(lambda job: record(job.payload.user_id))\n"
HOOKS = """
@pipeline.around
@contextmanager
def both(job):
    with traced(job), reported(job):
        yield
"""
LIFESPAN = """
shared, engine = types.SimpleNamespace(), create_async_engine(url)
httpx = types.SimpleNamespace(AsyncClient=contextlib.AsyncExitStack)
"""
USES_LIFESPAN = """
@pipeline.external(bonus_mail)
async def send_mail(job):
    record(shared.http and job.payload.user_id)
"""


def with_sqlalchemy():
    return ACCOUNT + recipe("python-tutorial.md", "class Account")


def with_psycopg():
    return recipe("python.md", "account set cents").replace("where id", "where user_id")


# Each recipe's source, and whether its bonus enqueues a mail.
PAYING = {
    "sqlalchemy, rotating login and hooks": lambda: (
        with_sqlalchemy()
        + recipe("database.md", "creator=")
        + "Sessions = sessionmaker(engine)\n"
        + recipe("python.md", "await mailer.send")
        + recipe("jobs/hooks.md", "def reported")
        + recipe("jobs/hooks.md", "def traced")
        + HOOKS,
        True,
    ),
    "async sqlalchemy": lambda: (with_sqlalchemy() + recipe("python.md", "SERIALIZABLE") + MAILS, False),
    "psycopg and a lifespan": lambda: (
        ACCOUNT + LIFESPAN + recipe("python.md", "def lifespan") + with_psycopg() + USES_LIFESPAN,
        False,
    ),
    "django": lambda: (DJANGO + recipe("python.md", "aupdate") + MAILS, True),
    "tutorial": lambda: (
        with_sqlalchemy()
        + recipe("python-tutorial.md", "def pay").replace("from shop.models import Account", "")
        + "print = lambda text: record(text.split()[2][:-1])\n",
        True,
    ),
}


@pytest.mark.parametrize("name", PAYING)
def test_each_bonus_is_paid_once_and_each_mail_is_sent(outbox, host, name):
    source, enqueues_mail = PAYING[name]()
    outbox.db.execute("create table account as select n as user_id, 0 as cents from generate_series(1, 12) as n")
    for job_type in ["bonus"] if enqueues_mail else ["bonus", "bonus-mail"]:
        add(outbox, job_type, "'user_id', n", "accounts")

    run_hardened(host, BONUSES + source, jobs=24, types=2)

    assert outbox.value("select array(select cents from account)") == 12 * [500]
    assert (len(outbox.value(ROWS)), set(outbox.value(ROWS))) == (13, set(map(str, range(1, 13))))


TASKS_SERVICE = """
Order = model("Order", "purchase", email=models.TextField())
Receipt = model("Receipt", "receipt", order_id=models.IntegerField())
models.signals.post_save.connect(lambda **_: fail_first("receipt"), weak=False)
sys.modules["shop"] = sys.modules["shop.models"] = sys.modules[__name__]
if django.VERSION < (6,):
    sys.modules["django.tasks"] = __import__("django_tasks")

class Mails(BaseEmailBackend):
    def send_messages(self, messages):
        crowd(), fail_first("mail"), record(messages[0].to[0])
"""


def test_djangos_tasks_write_each_receipt_once_on_sessions_that_are_kept(outbox, host):
    outbox.db.execute("create table purchase as select n as id, n::text as email from generate_series(1, 12) as n")
    outbox.db.execute("create table receipt (id serial, order_id integer)")
    add(outbox, "jobs.write_receipt", "'args', array[n], 'kwargs', '{}'::jsonb", "default")
    tasks = recipe("django.md", "def write_receipt") + "from tailcar.django.tasks import add_tasks\nadd_tasks(pipeline)"

    host.run(BONUSES + DJANGO + TASKS_SERVICE + tasks)

    assert (host.statuses(), host.failures()) == ({"SUCCEEDED": 24}, 2 * ["ConnectionError: in the middle"])
    assert outbox.value("select array(select order_id from receipt order by 1)") == [*range(1, 13)]
    assert sorted(map(int, outbox.value(ROWS))) == [*range(1, 13)]


RECIPES_SERVICE = """
import sys, unittest.mock
service = sys.modules["service"] = unittest.mock.MagicMock(DATABASE_LABEL="shop")
service.events.put_events.return_value = {"Entries": [{}]}
service.apply = lambda db, event: db.execute("insert into effect (job_id) values (%s)", [event["id"]])
"""


def test_recipes_page_leaves_each_row_as_if_nothing_had_failed(outbox, host):
    [(_, tables)] = manual.blocks("jobs/recipes.md", "sql")
    outbox.db.execute(f"""{tables}
        insert into upload select generate_series(1, 12);
        insert into webhook select n, json_build_object('id', n::text) from generate_series(1, 12) as n""")
    for job_type in ("reindex", "upload", "to-sns", "to-bus"):
        add(outbox, job_type, "'id', n")
    add(outbox, "newsletter", "'id', n", "bulk")
    add(outbox, "webhook", "'id', n::text")
    add(outbox, "changed", "'upload_id', n, 'state', 'done'")
    source = RECIPES_SERVICE + "\n".join(code for _, code in manual.blocks("jobs/recipes.md"))

    # The jobs must share one process, and fill its threads.
    run_hardened(host, f"{source}\npipeline._reserved.clear()", jobs=84, types=7)

    assert outbox.value("select count(*) from upload where state = 'done'") == 12
    assert sorted(map(int, outbox.value(ROWS))) == [*range(1, 13)]


RECEIVED = {
    "uploaded": ("file", {"detail-type": "Object Created", "detail": {"object": {"key": "#", "sequencer": "1"}}}),
    "changed": ("history", {"order_id": "#", "version": 1, "state": "paid"}),
    "placed": ("history", {"detail": {"event_id": "#", "order_id": "#"}}),
}


@pytest.mark.parametrize("job_type", RECEIVED)
@pytest.mark.parametrize("host", ["worker", "lambda"], indirect=True)
def test_each_received_message_writes_its_row_once(outbox, host, job_type):
    table, body = RECEIVED[job_type]
    outbox.db.execute(dict(manual.blocks("events.md", "sql"))["tables.sql"])
    add(outbox, job_type, f"'body', replace('{json.dumps(body)}', '#', n::text), 'attributes', '{{}}'::jsonb, 'id', n::text")
    source = recipe("events.md", f'{job_type} = tailcar.JobType("{job_type}"')

    # The messages have become jobs already, so the worker needs no queue.
    run_hardened(host, f"{source}\npipeline._subscriptions.clear()", jobs=12, types=1)

    assert outbox.value(f"select count(*) from {table}") == 12
