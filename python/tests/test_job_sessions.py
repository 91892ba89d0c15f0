"""What a scoped session holds for an `external` handler and for a hook. test_hard_day.py runs the same in every host."""

import asyncio
import threading
from contextlib import contextmanager, suppress

import flask
import flask_sqlalchemy
import pytest
import sqlalchemy as sa
import tailcar
from drivers.with_sqlalchemy import Effect
from sqlalchemy.ext.asyncio import async_scoped_session, async_sessionmaker, create_async_engine
from sqlalchemy.orm import scoped_session, sessionmaker
from subject import WORK, Work
from tailcar.sqlalchemy import SQLAlchemy
from test_sqlalchemy import url_of

ROWS = "select array(select job_id from effect order by id)"
IDLE = "select count(*) from pg_stat_activity where state like 'idle in transaction%%' and datname = current_database()"


@pytest.fixture
def scoped(outbox):
    yield scoped_session(sessionmaker(engine := sa.create_engine(url_of(outbox.url))))
    engine.dispose()


@pytest.fixture
def shop(outbox):
    app = flask.Flask("shop")
    app.config["SQLALCHEMY_DATABASE_URI"] = url_of(outbox.url)
    db = flask_sqlalchemy.SQLAlchemy(app)
    with app.app_context():
        yield app, db.session
        db.engine.dispose()


def handling(sessions, handler):
    pipeline = tailcar.Pipeline(SQLAlchemy(sessions))
    pipeline.external(WORK)(handler)
    return pipeline


def write(session, job):
    assert not session.info
    session.info["tenant"] = job.key
    session.add(Effect(job_id=job.key))
    session.flush()
    if job.key == "fails":
        raise ConnectionError
    if job.key == "commits":
        session.commit()


def states(outbox, pipeline, *names):
    return [outbox.run(pipeline, name).status for name in names]


@pytest.mark.parametrize("way", ["plain", "async", "to_thread"])
@pytest.mark.parametrize("scope", ["thread", "flask"])
@pytest.mark.parametrize("is_used_at_import", [False, True])
def test_what_a_job_leaves_uncommitted_never_reaches_the_next(outbox, scoped, shop, way, scope, is_used_at_import):
    session = scoped if scope == "thread" else shop[1]
    if is_used_at_import:
        session.query(Effect).all()

    async def awaited(job):
        write(session, job) if way == "async" else await asyncio.to_thread(write, session, job)

    pipeline = handling(session, (lambda job: write(session, job)) if way == "plain" else awaited)

    assert states(outbox, pipeline, "fails", "forgets", "commits") == ["RETRY", "DEAD", "SUCCEEDED"]
    assert (outbox.value(ROWS), outbox.value(IDLE)) == (["commits"], 0)


def test_flasks_session_is_reset_even_if_the_pipeline_was_not_given_it(outbox, shop):
    pipeline = tailcar.Pipeline()
    pipeline.external(WORK)(lambda job: write(shop[1], job))

    assert states(outbox, pipeline, "fails", "forgets", "commits") == ["RETRY", "DEAD", "SUCCEEDED"]
    assert (outbox.value(ROWS), outbox.value(IDLE)) == (["commits"], 0)


def test_async_sessions_of_a_handler_and_of_its_tasks_are_separate_and_all_closed(outbox):
    engine = create_async_engine(sa.make_url(outbox.url).set(drivername="postgresql+asyncpg"), poolclass=sa.NullPool)
    session = async_scoped_session(async_sessionmaker(engine), asyncio.current_task)

    async def work(job):
        await session().run_sync(write, job)

    async def handle(job):
        await asyncio.gather(work(job), work(job), return_exceptions=True)
        await work(job)

    assert states(outbox, handling(session, handle), "fails", "forgets", "commits") == ["RETRY", "DEAD", "SUCCEEDED"]
    assert (outbox.value(ROWS), outbox.value(IDLE)) == (3 * ["commits"], 0)


def test_session_of_a_task_that_is_cancelled_with_its_job_is_closed(outbox):
    engine = create_async_engine(url_of(outbox.url).set(drivername="postgresql+psycopg"), poolclass=sa.NullPool)
    session, sessions = async_scoped_session(async_sessionmaker(engine), asyncio.current_task), []

    async def waits(job, written):
        # The reference keeps the garbage collector from closing the session.
        sessions.append(session())
        await session().run_sync(write, job)
        written.set()
        await asyncio.Event().wait()

    async def fails(written):
        await written.wait()
        raise ConnectionError

    async def handle(job):
        if job.key == "gathers":
            await asyncio.gather(waits(job, written := asyncio.Event()), fails(written))
        while outbox.value(IDLE):
            await asyncio.sleep(0.02)

    pipeline = handling(session, handle)

    assert [outbox.run(pipeline, name, seconds=15).status for name in ("gathers", "follows")] == ["RETRY", "SUCCEEDED"]


def test_nested_application_context_and_remove_work_as_in_a_request(outbox, shop):
    app, session = shop

    def handle(_):
        session.add(Effect(job_id="removed"))
        session.rollback()
        session.remove()
        session(autoflush=False).add(Effect(job_id="outer"))
        with app.app_context():
            session.add(Effect(job_id="inner"))
            session.commit()
            session.query(Effect).all()
        session.commit()

    assert (states(outbox, handling(session, handle), ""), outbox.value(ROWS)) == (["SUCCEEDED"], ["inner", "outer"])


def test_hook_may_commit_its_own_rows_but_not_those_of_a_job_that_is_already_done(outbox, scoped):
    pipeline = handling(scoped, lambda job: job.key == "leaves" and scoped.add(Effect(job_id=job.key)))

    @pipeline.around
    @contextmanager
    def auditing(_):
        yield
        scoped.add(Effect(job_id="audit"))
        scoped.commit()

    assert (states(outbox, pipeline, "leaves", "reads"), outbox.value(ROWS)) == (["DEAD", "SUCCEEDED"], ["audit"])


def test_what_a_hook_leaves_around_a_transaction_handler_never_reaches_the_next_job(outbox, scoped):
    pipeline = tailcar.Pipeline(SQLAlchemy(scoped))
    pipeline.transaction(WORK)(lambda job, session: None)

    @pipeline.around
    @contextmanager
    def auditing(job):
        yield
        write(scoped, job)

    states(outbox, pipeline, "fails", "commits")

    assert outbox.value(ROWS) == ["commits"]


@pytest.mark.parametrize("way", ["thread", "to_thread"])
def test_thread_that_outlives_its_job_keeps_its_session(outbox, scoped, way):
    added, may_commit, committed, tasks = threading.Event(), threading.Event(), threading.Event(), []

    def work():
        scoped.add(Effect(job_id="late"))
        added.set()
        may_commit.wait(60)
        scoped.commit()
        committed.set()

    async def handle(job):
        if job.key == "starts":
            tasks.append(threading.Thread(target=work).start() if way == "thread" else asyncio.create_task(asyncio.to_thread(work)))
        await asyncio.to_thread(added.wait, 60)

    states(outbox, handling(scoped, handle), "starts", "follows")
    may_commit.set()

    assert (committed.wait(60), outbox.value(ROWS)) == (True, ["late"])


def test_task_that_outlives_its_job_keeps_its_session(outbox):
    engine = create_async_engine(url_of(outbox.url).set(drivername="postgresql+psycopg"), poolclass=sa.NullPool)
    session, may_commit, tasks = async_scoped_session(async_sessionmaker(engine), asyncio.current_task), asyncio.Event(), []

    async def work():
        session.add(Effect(job_id="late"))
        await may_commit.wait()
        await session.commit()

    async def handle(_):
        if tasks:
            may_commit.set()
        tasks.append(tasks[0] if tasks else asyncio.create_task(work()))
        await (tasks[0] if may_commit.is_set() else asyncio.sleep(0))

    assert (states(outbox, handling(session, handle), "a", "b"), outbox.value(ROWS)) == (2 * ["SUCCEEDED"], ["late"])


def test_object_that_the_import_has_loaded_stays_usable_and_fresh(outbox, scoped):
    scoped.configure(expire_on_commit=False)
    scoped.add(settings := Effect(job_id=""))
    scoped.commit()

    def handle(job):
        scoped.add(settings)
        settings.job_id += job.key
        scoped.commit()

    pipeline = handling(scoped, handle)
    states(outbox, pipeline, "a")
    outbox.db.execute("update effect set job_id = job_id || '-'")
    states(outbox, pipeline, "b")

    assert outbox.value(ROWS) == ["a-b"]


def test_handler_shares_the_session_of_a_test_and_its_uncommitted_rows(outbox, shop, tailcar_jobs):
    _, session = shop
    session.add(row := Effect(job_id="of the test"))
    session.flush()
    seen = []

    def handle(job):
        seen.append(found := session.query(Effect).one())
        if job.payload.name:
            found.job_id = job.payload.name
            session.commit()

    jobs = tailcar_jobs(handling(session, handle), outbox.url)
    outcomes = [jobs.crash_and_retry(WORK, Work()), jobs.run(WORK, Work("changed"))]

    assert ([each.state for each in outcomes], seen, row.job_id) == (2 * ["succeeded"], 3 * [row], "changed")


def test_failed_job_leaves_nothing_in_the_session_of_a_test(outbox, shop, tailcar_jobs):
    _, session = shop
    assert session.query(Effect).count() == 0

    tailcar_jobs(handling(session, lambda job: (session.add(Effect(job_id="")), 1 / 0)), outbox.url).run(WORK, Work())

    assert session.query(Effect).count() == 0


@pytest.mark.parametrize(
    ("before", "inside", "end", "rows"),
    [
        ("add", "rollback", "UNCOMMITTED", []),
        ("add", "refused row", "UNCOMMITTED", []),
        ("add commit", "refused row", "SUCCEEDED", ["outer"]),
        ("add", "savepoint", "SUCCEEDED", ["outer"]),
        ("", "rollback", "SUCCEEDED", []),
    ],
)
def test_job_does_not_succeed_without_the_rows_that_a_nested_context_has_rolled_back(outbox, shop, before, inside, end, rows):
    app, session = shop
    pipeline = tailcar.Pipeline(SQLAlchemy(session))

    @pipeline.transaction(WORK)
    def handle(*_):
        for step in before.split():
            session.add(Effect(job_id="outer")) if step == "add" else session.commit()
        with app.app_context():
            undo = session.begin_nested().rollback if inside == "savepoint" else session.rollback
            session.add(Effect(job_id=None if inside == "refused row" else "inner"))
            with suppress(sa.exc.IntegrityError):
                session.flush()
            undo()
        session.commit()

    job = outbox.run(pipeline)

    assert (job.dead_reason or job.status, outbox.value(ROWS)) == (end, rows)
