"""Jobs behind a real pgbouncer, which tests/e2e/python starts in both modes. Its server connections are not Tailcar's to change."""

import json
import os
from contextlib import ExitStack, contextmanager, suppress
from urllib.parse import urlsplit

import psycopg
import pytest
import sqlalchemy as sa
import tailcar
from asgiref.sync import sync_to_async
from django.db import connection, connections, transaction
from django.db.backends.signals import connection_created
from drivers import LIBPQ
from hosts import HOSTS, Host
from sqlalchemy.orm import sessionmaker
from subject import DRIVERS, WORK, Work, until
from tailcar._connections.login import Login
from tailcar.sqlalchemy import SQLAlchemy
from task_hosts import Call

DJANGO = DRIVERS["django"]
POOL_SIZE = 3
SET_UP = """
create table account (tenant text); insert into account values ('acme');
alter table account enable row level security;
create policy own on account using (tenant = current_setting('app.tenant', true));
grant usage on schema tailcar_outbox, tenant to shop;
grant all on all tables in schema tailcar_outbox, tenant, public to shop;
grant all on all sequences in schema tailcar_outbox, tenant, public to shop;
grant all on all functions in schema tailcar_outbox to shop"""
STATE = """select concat_ws(' ', current_user, current_setting('work_mem'), current_setting('default_transaction_isolation'),
                            current_setting('search_path'), to_regclass('pg_temp.staging'), (select count(*) from public.account),
                            (select count(*) from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()))"""
# What the transaction pooler's connect query has set, without a table, a visible account or a lock.
PREPARED = 'shop 64MB serializable "$user", public 0 0'
LEAVE = """set app.tenant = 'acme'; set work_mem = 77; set search_path = tenant, public; create temporary table staging ();
           select pg_advisory_lock(pg_backend_pid())"""
# Loading a dump through the pooler leaves a search path like this.
SPOIL = "set search_path = tenant, public"
ACCOUNTS = "select count(*) from public.account"


class Pooler:
    def __init__(self, outbox, mode):
        self.mode = mode
        port = os.environ[f"{mode.upper()}_POOLER_PORT"]
        self.url = f"postgres://shop_login@127.0.0.1:{port}{urlsplit(outbox.url).path}"
        outbox.db.execute(SET_UP)
        outbox.login = Login({"DATABASE_URL": self.url, "DATABASE_POOLER": "transaction"}).parameters
        self.survey()

    def on_each_connection(self, sql):
        """Runs `sql` as the pooler's other clients would. Holding all server connections at once reaches each of them."""
        with ExitStack() as held:
            cursors = [held.enter_context(psycopg.connect(self.url)).execute(sql) for _ in range(POOL_SIZE)]
            return sorted(cursor.fetchone()[0] for cursor in cursors if cursor.description)

    def survey(self):
        return self.on_each_connection(STATE)

    def has_reconnected(self):
        with suppress(psycopg.OperationalError):
            return self.survey()
        return False


@pytest.fixture
def pooler(request, outbox, persistent):
    return Pooler(outbox, getattr(request, "param", "transaction"))


in_both_modes = pytest.mark.parametrize("pooler", ["transaction", "session"], indirect=True)


@in_both_modes
def test_no_later_job_or_other_client_sees_the_rows_of_a_jobs_tenant(outbox, pooler, driver):
    pipeline, seen, before = driver.pipeline(), [], pooler.survey()

    @pipeline.transaction(WORK)
    def handle(job, db):
        seen.append(driver.value(db, ACCOUNTS))
        driver.execute(db, LEAVE)
        seen.append(driver.value(db, ACCOUNTS))
        if job.key == "fails":
            driver.execute(db, "select 1 / 0")

    for name, status in (("first", "SUCCEEDED"), ("fails", "RETRY"), ("third", "SUCCEEDED"), ("fourth", "SUCCEEDED")):
        assert (outbox.run(pipeline, name).status, pooler.survey()) == (status, before)

    assert seen == 4 * [0, 1]
    assert pooler.mode == "session" or before == POOL_SIZE * [PREPARED]


def test_setting_that_another_client_has_left_is_gone_for_good_once_it_is_removed(outbox, pooler, driver):
    pipeline = driver.pipeline()
    pipeline.transaction(WORK)(driver.write)
    pooler.on_each_connection(SPOIL)
    outbox.run(pipeline)
    pooler.on_each_connection("reset search_path")

    assert [outbox.run(pipeline).effects for _ in range(POOL_SIZE + 1)] == (POOL_SIZE + 1) * [1]
    assert pooler.survey() == POOL_SIZE * [PREPARED]


def engine_of(url):
    return sa.create_engine(sa.make_url(url).set(drivername=f"postgresql+{LIBPQ}"), pool_size=1)


@contextmanager
def without_transaction(how, pooler, monkeypatch):
    """Yields a pipeline whose jobs run a statement on a connection of the service's own, and the list of their results."""
    seen, engine = [], engine_of(pooler.url)

    def with_django(job, alias="default"):
        with transaction.atomic(alias):
            seen.append(DJANGO.value(connections[alias], job.payload.name.partition("#")[0]))

    def with_sqlalchemy(job):
        with engine.begin() as db:
            seen.append(db.exec_driver_sql(job.payload.name.partition("#")[0]).scalar())

    handlers = {
        "django": with_django,
        "async": sync_to_async(with_django),
        "other alias": lambda job: with_django(job, "other"),
        "sqlalchemy": with_sqlalchemy,
    }
    monkeypatch.setattr(connections["other"], "settings_dict", connection.settings_dict)
    pipeline = tailcar.Pipeline() if how == "sqlalchemy" else DJANGO.pipeline()
    pipeline.external(WORK)(handlers[how])
    try:
        yield pipeline, seen
    finally:
        engine.dispose()
        connections["other"].close()


OWN_CONNECTIONS = ["django", "async", "other alias", "sqlalchemy"]


@pytest.mark.parametrize("how", OWN_CONNECTIONS)
def test_reset_of_the_services_own_connection_carries_nothing_to_another_server_connection(outbox, pooler, monkeypatch, how):
    with without_transaction(how, pooler, monkeypatch) as (pipeline, _):
        pooler.on_each_connection(SPOIL)
        outbox.run(pipeline, "select 0")
        outbox.disconnect_others()
        until(pooler.has_reconnected)

        for number in range(POOL_SIZE + 1):
            outbox.run(pipeline, f"select {number + 1}")

    assert pooler.survey() == POOL_SIZE * [PREPARED]


@pytest.mark.parametrize("how", OWN_CONNECTIONS)
@pytest.mark.parametrize(
    ("pooler", "setting", "value", "look"),
    [("session", "app.tenant", "acme", ACCOUNTS), ("transaction", "TimeZone", "Asia/Tokyo", "show timezone")],
    indirect=["pooler"],
)
def test_setting_that_stays_with_a_poolers_client_does_not_reach_the_next_job(
    outbox, pooler, monkeypatch, how, setting, value, look
):
    with without_transaction(how, pooler, monkeypatch) as (pipeline, seen):
        for number, sql in enumerate(2 * [look, f"select set_config('{setting}', '{value}', false)"] + [look]):
            outbox.run(pipeline, f"{sql}#{number}")

    assert (len(seen), len(set(seen[::2]))) == (5, 1)


@pytest.mark.parametrize("pooler", ["session"], indirect=True)
def test_callback_has_what_the_service_sets_at_connect_and_leaves_nothing_itself(outbox, pooler):
    pipeline, seen = DJANGO.pipeline(), []

    def choose_region(**_):
        DJANGO.execute(connection, "set app.region = 'eu'")

    def callback():
        seen.append((DJANGO.value(connection, "show app.region"), DJANGO.value(connection, ACCOUNTS)))
        DJANGO.execute(connection, LEAVE)

    pipeline.transaction(WORK)(lambda *_: transaction.on_commit(callback))
    connection_created.connect(choose_region)
    try:
        outbox.deliver(pipeline, outbox.add(), outbox.add())
    finally:
        connection_created.disconnect(choose_region)

    assert seen == 2 * [("eu", 0)]


@in_both_modes
def test_engine_with_listeners_runs_each_job_and_leaves_nothing(outbox, pooler):
    driver, engine, before = DRIVERS["sqlalchemy"], engine_of(pooler.url), pooler.survey()
    sa.event.listen(engine, "checkout", lambda raw, *_: raw.cursor().execute("select"))
    pipeline, seen = tailcar.Pipeline(SQLAlchemy(sessionmaker(engine))), []
    pipeline.transaction(WORK)(lambda _, db: (seen.append(driver.value(db, ACCOUNTS)), driver.execute(db, LEAVE)))

    assert [outbox.run(pipeline).status for _ in range(3)] == 3 * ["SUCCEEDED"]
    assert (seen, pooler.survey()) == (3 * [0], before)


HANDLER = f"""
from drivers import WORK, load
driver = load({{!r}})
pipeline = driver.pipeline()

@pipeline.transaction(WORK)
def handle(job, db):
    driver.execute(db, "insert into effect (job_id) {ACCOUNTS}")
    driver.execute(db, {LEAVE!r})
"""
SLOW = pytest.mark.slow


@in_both_modes
@pytest.mark.parametrize("name", ["psycopg", *(pytest.param(name, marks=SLOW) for name in ("sqlalchemy", "django"))])
def test_worker_leaves_no_tenant_and_keeps_what_the_pooler_has_set(outbox, pooler, start, tmp_path, name):
    before = pooler.survey()
    for _ in range(4):
        WORK.enqueue(outbox.db, Work())
    kept = "from django.db import connection; connection.settings_dict['CONN_MAX_AGE'] = 600" if name == "django" else ""

    Host("worker", outbox, start, tmp_path).run(HANDLER.format(name) + kept, DATABASE_URL=pooler.url)

    assert (outbox.rows(), pooler.survey()) == (4 * ["0"], before)


@SLOW
@pytest.mark.parametrize("host", HOSTS)
@pytest.mark.parametrize("database", [{"CONN_MAX_AGE": 600}, {"OPTIONS": {"pool": {"min_size": 1}}}], ids=["kept", "pool"])
@in_both_modes
def test_tasks_in_each_host_pass_on_no_tenant(outbox, pooler, start, tmp_path, host, database):
    lasting, local = f"sql({LEAVE!r})", "sql(\"set timezone = 'Asia/Tokyo'\")"
    looks = f"write((sql({ACCOUNTS!r}), sql('show timezone'))); "
    before = pooler.survey()
    for name in 6 * ["plain", "awaited", "atomic"]:
        leaves = lasting if name == "atomic" or pooler.mode == "session" else local
        tailcar.JobType(f"task_app.{name}", Call, destination="default").enqueue(outbox.db, Call([looks + leaves], {}))
    running = Host(host, outbox, start, tmp_path)

    running.run("from task_app import *\n", DATABASE_URL=pooler.url, DATABASE_POOLER="transaction", DATABASE=json.dumps(database))

    assert (outbox.rows(), pooler.survey()) == (18 * ["(0, 'UTC')"], before)
    assert "discard" not in running.log()
