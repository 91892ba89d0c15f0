"""Closing a SQLAlchemy session raises if that drops only Tailcar's changes, or a call that came right after a commit."""

import asyncio
from contextlib import suppress
from datetime import datetime, timezone

import flask
import pytest
import sqlalchemy as sa
import tailcar
from drivers.with_sqlalchemy import Effect
from sqlalchemy.ext.asyncio import async_scoped_session, async_sessionmaker, create_async_engine
from sqlalchemy.orm import Session, scoped_session, sessionmaker
from subject import WORK, Work
from test_enqueuing import url_for
from test_job_sessions import IDLE, shop  # noqa: F401

JOBS = "select count(*) from tailcar_outbox.job"


@pytest.fixture(params=["psycopg", "psycopg2"])
def engine(request, outbox):
    outbox.add("known")
    WORK.schedule(outbox.db, Work(), key="known", cron="0 9 * * *")
    outbox.db.execute("insert into effect (job_id) values ('')")
    yield (engine := sa.create_engine(url_for(request.param, outbox.url)))
    engine.dispose()


def run(db, steps):
    def bad_schedule():
        with pytest.raises(tailcar.InvalidSchedule):
            WORK.schedule(db, Work(), key="new", cron="often")

    savepoints = []
    actions = {
        "enqueue": lambda: WORK.enqueue(db, Work()),
        "enqueue_all": lambda: tailcar.enqueue_all(db, [WORK.job(Work()), WORK.job(Work())]),
        "repeat": lambda: WORK.enqueue(db, Work("known"), key="known"),
        "publish": lambda: tailcar.publish(db, "audit", "paid"),
        "cancel": lambda: WORK.cancel(db, "known"),
        "cancel_unknown": lambda: WORK.cancel(db, "unknown"),
        "reschedule": lambda: WORK.reschedule(db, "known", datetime(2100, 1, 1, tzinfo=timezone.utc)),
        "signal": lambda: WORK.signal(db, "known", tailcar.Signal("paid", bool), True),
        "signal_unknown": lambda: WORK.signal(db, "unknown", tailcar.Signal("paid", bool), True),
        "schedule": lambda: WORK.schedule(db, Work(), key="new", cron="0 9 * * *"),
        "same_schedule": lambda: WORK.schedule(db, Work(), key="known", cron="0 9 * * *"),
        "bad_schedule": bad_schedule,
        "unschedule": lambda: WORK.unschedule(db, "known"),
        "get_schedule": lambda: WORK.get_schedule(db, "known"),
        "read": lambda: WORK.state(db, "known"),
        "lock": lambda: db.execute(sa.select(Effect).with_for_update()).all(),
        "add": lambda: db.add(Effect(job_id="")),
        "insert": lambda: db.execute(sa.insert(Effect).values(job_id="")),
        "savepoint": lambda: savepoints.append(db.begin_nested()),
        "release": lambda: savepoints.pop().commit(),
        "undo": lambda: savepoints.pop().rollback(),
    }
    for step in steps.split():
        (actions.get(step) or getattr(db, step))()


DROPS = [
    *("enqueue", "enqueue_all", "publish", "cancel", "reschedule", "signal", "schedule", "unschedule"),
    "insert commit read enqueue",
    "insert commit enqueue add",
    "insert commit read enqueue insert enqueue",
    "lock enqueue",
    "enqueue rollback enqueue",
    "savepoint enqueue release",
    "savepoint savepoint enqueue",
    "enqueue savepoint insert undo",
]
CORRECT = [
    *("read", "repeat", "lock repeat", "cancel_unknown", "same_schedule", "bad_schedule", "get_schedule"),
    *("signal_unknown", "signal commit signal"),
    "enqueue insert commit read",
    "enqueue rollback read",
    "savepoint enqueue undo lock",
    "savepoint savepoint enqueue release undo",
    "savepoint enqueue release commit",
    # The request was abandoned as a whole.
    *("insert enqueue", "enqueue insert", "enqueue add", "commit insert enqueue", "commit add enqueue", "commit close enqueue add"),
    "savepoint release enqueue add",
    "commit enqueue add rollback",
]


def test_close_raises_if_it_drops_only_tailcars_changes_and_still_frees_the_connection(outbox, engine, subtests):
    for steps in DROPS:
        with subtests.test(steps), pytest.raises(tailcar.Uncommitted), Session(engine) as session:
            run(session, steps)

    assert (outbox.value(JOBS), outbox.value(IDLE), WORK.state(outbox.db, "known")) == (1, 0, "queued")


def test_close_is_quiet_after_a_commit_a_rollback_or_the_services_own_changes(outbox, engine, caplog):
    for steps in CORRECT:
        with Session(engine) as session:
            run(session, steps)
    with Session(engine.execution_options(isolation_level="AUTOCOMMIT")) as session:
        run(session, "enqueue")
    with engine.begin() as connection, Session(connection) as session:
        run(session, "enqueue")

    assert (outbox.value(JOBS), caplog.messages) == (5, [])


def test_exception_that_is_passing_stays_and_the_drop_is_logged_each_time(engine, caplog):
    for _ in range(2):
        with pytest.raises(ZeroDivisionError), Session(engine) as session:
            run(session, "enqueue"), 1 / 0

    assert [(record.levelname, "without a commit" in record.message) for record in caplog.records] == 2 * [("ERROR", True)]


def test_scoped_session_is_removed_before_the_error_is_raised(engine):
    scoped = scoped_session(sessionmaker(engine))
    run(scoped, "enqueue")

    with pytest.raises(tailcar.Uncommitted):
        scoped.remove()

    assert not scoped.registry.has()


def test_flask_view_that_enqueues_after_its_commit_raises_unless_it_has_failed_anyway(shop, caplog):  # noqa: F811
    app, session = shop

    @app.post("/<int:divisor>")
    def view(divisor):
        run(session, "add commit enqueue")
        return str(1 / divisor)

    with pytest.raises(tailcar.Uncommitted), flask.Flask("other").app_context():
        app.test_client().post("/1")
    with flask.Flask("other").app_context():
        assert app.test_client().post("/0").status_code == 500
    assert caplog.text.count("closed without a commit") == 1


@pytest.mark.parametrize("library", ["psycopg", "asyncpg"])
def test_async_session_raises_unless_an_exception_is_passing(outbox, library, caplog):
    async def main():
        sessions = async_sessionmaker(engine := create_async_engine(url_for(library, outbox.url)))
        async with sessions.begin() as session:
            await WORK.enqueue_async(session, Work())
        with pytest.raises(tailcar.Uncommitted):
            async with sessions() as session:
                await WORK.enqueue_async(session, Work())
        with suppress(ZeroDivisionError):
            async with sessions() as session:
                await WORK.enqueue_async(session, Work()), 1 / 0
        await WORK.enqueue_async(scoped := async_scoped_session(sessions, asyncio.current_task), Work())
        with pytest.raises(tailcar.Uncommitted):
            await scoped.remove()
        assert not scoped.registry.has()
        await engine.dispose()

    asyncio.run(main())

    assert (outbox.value(JOBS), caplog.text.count("closed without a commit")) == (1, 1)
