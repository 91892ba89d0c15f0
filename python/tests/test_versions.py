"""A package whose private parts have changed runs no handler. Each test changes one as a later release might."""

from contextvars import ContextVar
from functools import partial

import psycopg
import pytest
import sqlalchemy
import tailcar
from asgiref.sync import SyncToAsync
from drivers.with_django import DjangoEffect
from sqlalchemy.dialects.postgresql.base import PGDialect
from subject import DRIVERS, WORK
from tailcar._consumer.consumer import Consumer


class Write:
    """Unlike a coroutine, it does not warn if it is never awaited."""

    def __init__(self, job):
        self.job = job

    def __await__(self):
        return DjangoEffect.objects.acreate(job_id=self.job.id).__await__()


def status_of_a_job(outbox, driver):
    pipeline = driver.pipeline()
    pipeline.transaction(WORK)(driver.write)
    return outbox.run(pipeline).status


def test_psycopg_that_takes_another_lock_claims_nothing(outbox, driver, monkeypatch, caplog):
    renamed = property(lambda self: self.other_lock, lambda self, lock: setattr(self, "other_lock", lock))
    vars(outbox.db)["other_lock"] = outbox.db.lock
    with monkeypatch.context() as patch:
        patch.setattr(psycopg.Connection, "lock", renamed, raising=False)

        assert status_of_a_job(outbox, driver) == "PENDING"
    assert f"psycopg {psycopg.__version__} is not supported" in caplog.text


@pytest.mark.parametrize("name", ["_on_connect_isolation_level", "_json_serializer", "_user_defined_max_identifier_length"])
def test_sqlalchemy_that_keeps_a_setting_elsewhere_claims_nothing(outbox, monkeypatch, caplog, name):
    renamed = property(lambda self: vars(self).get("elsewhere"), lambda self, value: setattr(self, "elsewhere", value))
    monkeypatch.setattr(PGDialect, name, renamed, raising=False)

    assert status_of_a_job(outbox, DRIVERS["sqlalchemy"]) == "PENDING"
    assert f"SQLAlchemy {sqlalchemy.__version__} is not supported" in caplog.text


def test_sqlalchemy_that_hides_its_connect_args_claims_nothing(outbox, monkeypatch, caplog):
    make = sqlalchemy.Pool.__init__
    monkeypatch.setattr(sqlalchemy.Pool, "__init__", lambda self, creator, **more: make(self, partial(creator), **more))

    assert status_of_a_job(outbox, DRIVERS["sqlalchemy"]) == "PENDING"
    assert "connect_args cannot be read" in caplog.text


def test_asgiref_that_chooses_another_thread_stops_a_django_start_and_any_later_async_handler(outbox, monkeypatch):
    make, pipeline = SyncToAsync.__init__, DRIVERS["django"].pipeline()
    pipeline.transaction(WORK)(lambda job, _: Write(job))
    outbox.consumer(pipeline)

    def ignoring_the_context(self, *arguments, **options):
        make(self, *arguments, **options)
        self.thread_sensitive_context = ContextVar("other")

    monkeypatch.setattr(SyncToAsync, "__init__", ignoring_the_context)

    with pytest.raises(tailcar.Error, match=r"asgiref \S+ is not supported"):
        Consumer(pipeline, outbox.login)
    job = outbox.run(pipeline)
    assert (job.status, job.effects) == ("RETRY", 0) and "asgiref" in job.last_error
