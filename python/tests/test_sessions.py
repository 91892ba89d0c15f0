"""A job gets a new database session where the service gives each request one, and keeps the old one elsewhere."""

import asyncio
import gc
from contextlib import closing, contextmanager

import pytest
import sqlalchemy.orm
import tailcar
from asgiref.sync import sync_to_async
from django.db import connection, connections
from drivers import LIBPQ
from subject import DRIVERS, WORK, Work
from tailcar._consumer.consumer import Consumer
from tailcar._running.deadline import Deadline
from tailcar.sqlalchemy import SQLAlchemy

DJANGO = DRIVERS["django"]
STATE = "select array[current_setting('app.tenant', true), to_regclass('staging')::text]"
LEAVE = "set app.tenant = 'acme'; create temporary table if not exists staging (); select pg_advisory_lock(7)"
LOCK = "set lock_timeout = '10s'; select pg_advisory_xact_lock(7)"


def with_pool(pool):
    engine = sqlalchemy.create_engine(f"postgresql+{LIBPQ}://", poolclass=pool)
    return tailcar.Pipeline(SQLAlchemy(sqlalchemy.orm.sessionmaker(engine)))


@pytest.mark.parametrize("how", ["transaction", "external", "async", "asyncio.run", "hook", "other alias", "NullPool"])
def test_django_or_null_pool_job_leaves_no_setting_table_or_lock_even_if_it_fails(outbox, monkeypatch, how):
    driver, pipeline = (DRIVERS["sqlalchemy"], with_pool(sqlalchemy.NullPool)) if how == "NullPool" else (DJANGO, DJANGO.pipeline())
    seen = []

    def leave(job, db=connection):
        seen.append(driver.value(db, STATE))
        driver.execute(db, LEAVE)
        if job.key == "fails":
            driver.execute(db, "select 1 / 0")

    @contextmanager
    def hook(job):
        yield
        leave(job)

    externals = {
        "external": leave,
        "async": lambda job: sync_to_async(leave)(job, connection),
        "asyncio.run": lambda job: asyncio.run(sync_to_async(leave)(job)),
        "hook": lambda _: None,
        "other alias": lambda job: leave(job, connections["other"]),
    }
    pipeline.external(WORK)(externals[how]) if how in externals else pipeline.transaction(WORK)(leave)
    if how == "hook":
        pipeline.around(hook)
    monkeypatch.setattr(connections["other"], "settings_dict", connection.settings_dict)

    for name in ("first", "fails", "last"):
        outbox.run(pipeline, name)
        outbox.db.execute(LOCK)

    assert seen == [[None, None]] * 3


def test_consumer_keeps_its_session_from_django_until_a_transaction_needs_it(outbox):
    pipeline, seen = DJANGO.pipeline(), []
    atomic = tailcar.JobType("atomic", Work, destination="work")
    pipeline.external(WORK)(lambda _: seen.append(DJANGO.value(connection, "select pg_backend_pid()")))
    pipeline.transaction(atomic)(lambda _, db: seen.append(DJANGO.value(db, "select pg_backend_pid()")))
    [own] = outbox.consumer(pipeline).database.call("select pg_backend_pid()", (), patience=0)

    outbox.deliver(pipeline, outbox.add(), outbox.add(), outbox.add(job_type=atomic))

    assert (len(set(seen)), seen[2]) == (3, own)


def test_login_that_fails_at_a_first_query_costs_no_attempt_and_is_read_again(outbox):
    pipeline = DJANGO.pipeline()
    pipeline.external(WORK)(lambda job: DJANGO.write(job, None))
    outbox.run(pipeline)

    connection.settings_dict["USER"] = "rotated"
    refused = outbox.run(pipeline)

    assert (refused.status, refused.attempt_count, outbox.retry(pipeline, refused).effects) == ("RETRY", 0, 1)


def sessions_of_two_jobs(outbox, driver, pipeline):
    seen = set()
    pipeline.transaction(WORK)(lambda _, db: seen.add(driver.value(db, "select pg_backend_pid()")))
    outbox.deliver(pipeline, outbox.add(), outbox.add())
    return len(seen)


@pytest.mark.parametrize(
    ("name", "value", "sessions"),
    [("CONN_MAX_AGE", None, 1), ("CONN_MAX_AGE", 600, 1), ("CONN_MAX_AGE", 1e-6, 2), ("OPTIONS", {"pool": True}, 1)],
)
def test_django_keeps_a_session_for_as_long_as_its_settings_say(outbox, monkeypatch, name, value, sessions):
    connection.close()
    monkeypatch.setitem(connection.settings_dict, name, value)

    assert sessions_of_two_jobs(outbox, DJANGO, DJANGO.pipeline()) == sessions


def test_engine_with_a_pool_keeps_its_session(outbox):
    assert sessions_of_two_jobs(outbox, DRIVERS["sqlalchemy"], with_pool(sqlalchemy.QueuePool)) == 1


def test_login_for_django_is_read_again_only_when_it_fails(outbox):
    # An earlier test's driver for a pool would keep this test's session, for as long as it listens to Django's signal.
    gc.collect()
    pipeline, logins = DJANGO.pipeline(), []
    pipeline.transaction(WORK)(DJANGO.write)

    with closing(Consumer(pipeline, lambda: logins.append(outbox.login()) or logins[-1])) as consumer:

        def deliver():
            return consumer.deliver("work", outbox.message(outbox.add()), Deadline(45, 1)).end, len(logins)

        assert [deliver(), deliver()] == [("done", 1)] * 2
        logins[0]["user"] = "rotated"
        assert deliver() == ("done", 2)
