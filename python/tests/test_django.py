"""Django's habits in a handler: other connections, callbacks, tenants, and a project's own start."""

import asyncio
import os
import subprocess
import sys

import pytest
import tailcar
from asgiref.sync import async_to_sync, sync_to_async
from django.db import close_old_connections, connection, connections, transaction
from django.db.backends.signals import connection_created
from drivers.with_django import DjangoEffect
from subject import DRIVERS, WORK, Work, fail_once
from tailcar.django import Django

DJANGO = DRIVERS["django"]
BEFORE = tailcar.JobType("before", Work, destination="work")
END = "select pg_terminate_backend(pg_backend_pid())"


def handling(handler, using="default"):
    pipeline = tailcar.Pipeline(Django(using))
    pipeline.transaction(WORK)(handler)
    return pipeline


def enter_tenant():
    DJANGO.execute(connection, "set search_path = tenant")


def test_write_of_another_thread_is_refused_and_its_read_is_not(outbox, caplog):
    async def write(job):
        await sync_to_async(close_old_connections)()
        await DjangoEffect.objects.acount()
        if job.payload.name:
            await DjangoEffect.objects.acreate(job_id=job.id)

    pipeline = handling(lambda job, _: asyncio.run(write(job)))
    assert (outbox.run(pipeline).status, caplog.text) == ("SUCCEEDED", "")

    refused = outbox.run(pipeline, "writes")

    assert (refused.dead_reason, refused.effects) == ("OUTSIDE_TRANSACTION", 0)
    assert "tailcar.outside_transaction()" in refused.last_error


def test_write_through_an_alias_of_another_database_is_allowed(outbox, empty_url, monkeypatch):
    pipeline = handling(lambda *_: DJANGO.execute(connections["other"], "create table note (); insert into note default values"))
    outbox.consumer(pipeline).database.open(patience=0)
    connections["other"].close()
    monkeypatch.setattr(connections["other"], "settings_dict", connection.settings_dict | {"NAME": empty_url.rpartition("/")[2]})

    assert outbox.run(pipeline).status == "SUCCEEDED"


def test_async_to_sync_and_closing_old_connections_stay_in_the_job(outbox, caplog):
    def handle(job, _):
        close_old_connections()
        async_to_sync(DjangoEffect.objects.all().acreate)(job_id=job.id)
        close_old_connections()
        fail_once(job)

    pipeline = handling(handle)
    job = outbox.retry(pipeline, outbox.run(pipeline))

    assert (job.status, job.effects, job.blocked_count) == ("SUCCEEDED", 1, 0)
    assert "outside" not in caplog.text


@pytest.mark.parametrize("misbehave", [lambda: transaction.atomic().__enter__(), connections.close_all])
def test_handler_that_leaves_django_in_disorder_fails_alone(outbox, misbehave):
    pipeline = handling(lambda job, db: (DJANGO.write(job, db), job.payload.name and misbehave()))

    odd, following = outbox.run(pipeline, "odd"), outbox.run(pipeline)

    assert (odd.status, odd.attempt_count, odd.effects, following.effects) == ("RETRY", 1, 0, 1)


def test_callback_can_write_and_its_failure_leaves_the_job_done(outbox, caplog):
    def handle(job, db):
        cursor = db.cursor()
        transaction.on_commit(lambda: DJANGO.write(job, db))
        transaction.on_commit(lambda: cursor.execute("insert into effect (job_id) values (%s)", [job.id]))
        transaction.on_commit(lambda: 1 / 0)

    assert outbox.deliver(handling(handle), job_id := outbox.add()) == []

    assert (outbox.job(job_id).status, outbox.job(job_id).effects) == ("SUCCEEDED", 2)
    [record] = caplog.records
    assert "is done, but a commit callback failed" in record.message
    assert record.exc_info[0] is ZeroDivisionError


@pytest.mark.parametrize("following", ["transaction", "external"])
@pytest.mark.parametrize("setter", ["external", "failing", "callback"])
def test_path_that_was_set_outside_a_transaction_ends_with_its_job(outbox, persistent, setter, following):
    pipeline = DJANGO.pipeline()
    if setter == "callback":
        pipeline.transaction(BEFORE)(lambda *_: transaction.on_commit(enter_tenant))
    else:
        pipeline.external(BEFORE)(lambda job: (enter_tenant(), setter == "failing" and fail_once(job)))
    getattr(pipeline, following)(WORK)(lambda job, *_: DJANGO.write(job, None))

    outbox.deliver(pipeline, outbox.add(job_type=BEFORE))

    assert outbox.run(pipeline).effects == 1


def test_path_ends_with_its_async_job_on_a_persistent_connection(outbox, monkeypatch):
    monkeypatch.setitem(connection.settings_dict, "CONN_MAX_AGE", None)
    pipeline = DJANGO.pipeline()

    @pipeline.external(WORK)
    async def handle(job):
        await DjangoEffect.objects.acreate(job_id=job.id)
        await sync_to_async(connections.close_all if job.payload.name else enter_tenant)()

    assert [outbox.run(pipeline, name).effects for name in ("", "last")] == [1, 1]


def test_tenant_that_a_backend_keeps_reaches_the_async_orm_and_ends_with_its_job(outbox, monkeypatch):
    # As django-tenants has them.
    methods = {
        "tenant": "public",
        "include_public_schema": True,
        "set_tenant": lambda db, tenant, *_: setattr(db, "tenant", tenant),
    }
    for name, value in methods.items():
        monkeypatch.setattr(type(connections["default"]), name, value, raising=False)
    seen = []

    async def handle(job, _):
        if job.key:
            connection.set_tenant(job.key)
        seen.append(await sync_to_async(lambda: connection.tenant)())

    outbox.deliver(handling(handle), outbox.add("acme"), outbox.add())

    assert seen == ["acme", "public"]


@pytest.mark.parametrize(
    ("source", "attempts"),
    [
        ("connection.cursor().execute(END)", 0),
        ("with transaction.atomic(): connection.cursor().execute(END)", 0),
        ("connection.cursor().cursor.execute(END)", 0),
        ("asyncio.run(sync_to_async(DJANGO.execute)(connection, END))", 0),
        ("cursor = connection.cursor(); connection.close(); cursor.execute('select')", 1),
        ("connection.copy('third').cursor().execute(END)", 1),
    ],
)
def test_only_the_loss_of_the_outboxs_database_costs_an_external_handler_no_attempt(outbox, source, attempts):
    pipeline = DJANGO.pipeline()
    pipeline.external(WORK)(lambda _: exec(source))

    job = outbox.run(pipeline)

    assert (job.status, job.attempt_count) == ("RETRY", attempts)


def test_path_that_is_set_at_connect_stays(outbox, persistent):
    def receiver(**_):
        enter_tenant()

    pipeline = handling(DJANGO.write)
    pipeline.external(BEFORE)(lambda _: DJANGO.execute(connection, "reset search_path"))
    connection_created.connect(receiver)
    try:
        outbox.deliver(pipeline, outbox.add(), outbox.add(job_type=BEFORE), outbox.add())
    finally:
        connection_created.disconnect(receiver)

    assert outbox.value("select count(*) from tenant.effect") == 2


PROJECT = """
import django, tailcar
from django.conf import settings
logs = {"version": 1, "handlers": {"all": {"class": "logging.StreamHandler"}}, "root": {"handlers": ["all"]}}
settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.postgresql"}}, ROOT_URLCONF="urls", LOGGING=logs)
django.setup()
import dataclasses, django.dispatch, tailcar.django
paid, pipeline = django.dispatch.Signal(), tailcar.Pipeline(tailcar.django.Django())
pipeline.transaction(tailcar.JobType("work", dataclasses.make_dataclass("Work", [("name", str)])))(lambda job, db: paid.send(None))
"""
URLS = """
import project, tailcar
def refuse(**_):
    raise tailcar.Permanent("HEARD")
project.paid.connect(refuse)
urlpatterns = []
"""


@pytest.mark.parametrize(
    ("urls", "status", "logged"),
    [(URLS, "DEAD", "is dead\nTraceback"), ("import missing", "PENDING", "No module named 'missing'")],
    ids=["receiver", "broken"],
)
def test_consumer_has_the_receivers_that_the_urls_import_and_logs_whatever_the_settings(outbox, tmp_path, urls, status, logged):
    (tmp_path / "project.py").write_text(PROJECT)
    (tmp_path / "urls.py").write_text(urls)
    event = {"Records": [{"messageId": "one", "body": outbox.message(job_id := outbox.add())}]}
    variables = {"TAILCAR_APP": "project:pipeline", "TAILCAR_FUNCTION": "work-consumer", "LEASE_MARGIN_SECONDS": "1"}
    context = "types.SimpleNamespace(get_remaining_time_in_millis=lambda: 45000)"
    command = [sys.executable, "-c", f"import types, tailcar.function; tailcar.function.handler({event}, {context})"]

    log = subprocess.run(
        command,
        cwd=tmp_path,
        env=os.environ | variables | {"DATABASE_URL": outbox.url},
        capture_output=True,
        text=True,
        check=False,
    ).stderr

    assert outbox.job(job_id).status == status
    assert log.count(logged) == 1 if status == "DEAD" else logged in log
