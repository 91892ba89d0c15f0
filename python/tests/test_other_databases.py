"""An enqueue in Django beside an open transaction on another alias, as ATOMIC_REQUESTS opens one for each."""

from contextlib import ExitStack

import pytest
import tailcar
from django.db import connections, transaction
from subject import DRIVERS, WORK, Work

JOBS = "select count(*) from tailcar_outbox.job"
WRITE = "insert into effect (job_id) values ('')"


@pytest.fixture(params=["in production", "in a TestCase"], autouse=True)
def aliases(request, outbox, monkeypatch):
    """Both aliases lead to the outbox's database. A `TestCase` has two levels of its own on each, in which it has written."""
    info = outbox.db.info
    login = {"NAME": info.dbname, "HOST": info.host, "PORT": info.port, "USER": info.user, "PASSWORD": info.password}
    with ExitStack() as of_test:
        for database in connections.all():
            database.close()
            monkeypatch.setattr(database, "settings_dict", database.settings_dict | login)
            of_test.callback(database.close)
            for _ in range(2 if request.param == "in a TestCase" else 0):
                (block := transaction.atomic(database.alias))._from_testcase = True
                of_test.enter_context(block)
                run(database.alias, WRITE)
        yield


def run(alias, sql):
    DRIVERS["django"].execute(connections[alias], sql)


def enqueue():
    WORK.enqueue(connections["default"], Work())


def jobs():
    return DRIVERS["django"].value(connections["default"], JOBS)


def test_transaction_that_has_only_read_does_not_keep_a_job_from_being_enqueued():
    with transaction.atomic("other"):
        enqueue()
        run("other", "select from effect")
        enqueue()

    assert jobs() == 2


def test_enqueue_beside_rows_that_may_yet_be_rolled_back_is_refused():
    with transaction.atomic("other"):
        with transaction.atomic("other"):
            run("other", WRITE)
        with pytest.raises(tailcar.Error, match="cannot join the transaction on the database 'other'"):
            enqueue()

    assert jobs() == 0


@pytest.mark.parametrize("aliases", ["in production"], indirect=True)
@pytest.mark.parametrize("sql", ["select", WRITE])
def test_callback_of_a_commit_enqueues_whatever_another_transaction_has_done(sql):
    with transaction.atomic("other"), transaction.atomic():
        run("other", sql)
        transaction.on_commit(transaction.atomic()(lambda: None))
        transaction.on_commit(enqueue)

    assert jobs() == 1
