"""SQLAlchemy's `after_commit` listeners announce only rows that exist."""

import asyncio

import pytest
import sqlalchemy as sa
import tailcar
from drivers.with_sqlalchemy import Effect
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from sqlalchemy.orm import Session, sessionmaker
from subject import WORK
from tailcar.sqlalchemy import SQLAlchemy

VISIBLE = "select count(*) from effect where job_id = %s"


def run(outbox, sessions, handler):
    pipeline = tailcar.Pipeline(SQLAlchemy(sessions))
    pipeline.transaction(WORK)(handler)
    return outbox.run(pipeline)


def replacing(sessions, announce):
    """Listeners that find a commit's objects before it, and leave them on the session."""
    sa.event.listen(sessions, "before_commit", lambda session: setattr(session, "added", list(session.new)))

    @sa.event.listens_for(sessions, "after_commit")
    def after(session):
        for row in session.added:
            announce(row.job_id)
        session.added = None


def collecting(sessions, announce):
    """Listeners that add to one list at each flush."""
    sa.event.listen(sessions, "after_flush", lambda session, _: session.info.setdefault("added", []).extend(session.new))
    sa.event.listen(sessions, "after_commit", lambda session: [announce(row.job_id) for row in session.info.pop("added", [])])


@pytest.mark.parametrize("listen", [replacing, collecting])
def test_listener_announces_the_objects_of_each_commit_once_when_others_can_see_them(outbox, listen):
    heard = []
    listen(sessions := sessionmaker(), lambda name: heard.append((name, outbox.value(VISIBLE, name))))

    def handle(job, session):
        for name in "ab":
            session.add(Effect(job_id=name))
            session.commit()
        with session.begin_nested():
            session.add(Effect(job_id="c"))
        session.add(Effect(job_id="d"))

    assert (run(outbox, sessions, handle).status, heard) == ("SUCCEEDED", [(name, 1) for name in "abcd"])


@pytest.mark.parametrize("forget", [lambda info: info.pop("added"), lambda info: info["added"].clear()], ids=["pop", "clear"])
def test_rollback_between_two_commits_drops_only_its_own_entries(outbox, forget):
    heard = []
    collecting(sessions := sessionmaker(), heard.append)
    sa.event.listen(sessions, "after_rollback", lambda session: forget(session.info))

    def handle(job, session):
        for name, end in {"first": session.commit, "undone": session.rollback, "last": session.commit}.items():
            session.add(Effect(job_id=name))
            session.flush()
            end()

    assert (run(outbox, sessions, handle).status, heard) == ("SUCCEEDED", ["first", "last"])


def test_savepoint_is_not_announced_if_its_transaction_is_rolled_back(outbox):
    heard = []
    replacing(sessions := sessionmaker(), heard.append)

    def handle(job, session):
        with session.begin_nested():
            session.add(Effect(job_id="undone"))
        session.rollback()
        session.add(Effect(job_id="kept"))

    assert (run(outbox, sessions, handle).status, heard) == ("SUCCEEDED", ["kept"])


def test_listener_that_the_handler_adds_for_one_commit_waits_too(outbox):
    heard = []

    def handle(job, session):
        def announce(_):
            heard.append(outbox.value(VISIBLE, "a"))

        sa.event.listen(session, "after_commit", announce)
        session.add(Effect(job_id="a"))
        session.commit()
        sa.event.remove(session, "after_commit", announce)

    assert (run(outbox, sessionmaker(), handle).status, heard) == ("SUCCEEDED", [1])


def test_listener_that_fails_stops_neither_the_job_nor_the_next_listener(outbox, caplog):
    heard, sessions = [], sessionmaker()
    sa.event.listen(sessions, "after_commit", lambda _: 1 / 0)
    collecting(sessions, heard.append)

    job = run(outbox, sessions, lambda job, session: session.add(Effect(job_id=job.id)))

    assert (job.status, job.effects, heard) == ("SUCCEEDED", 1, [job.job_id])
    assert "is done, but" in caplog.text and "ZeroDivisionError" in caplog.text


def test_listener_of_an_async_session_runs_in_the_event_loop(outbox):
    heard, plain = [], type("Plain", (Session,), {})
    collecting(plain, lambda name: heard.append((asyncio.get_running_loop().is_running(), outbox.value(VISIBLE, name))))
    engine = create_async_engine(sa.make_url(outbox.url).set(drivername="postgresql+asyncpg"))

    async def handle(job, session):
        session.add(Effect(job_id="a"))
        await session.commit()

    assert (run(outbox, async_sessionmaker(engine, sync_session_class=plain), handle).status, heard) == ("SUCCEEDED", [(True, 1)])
