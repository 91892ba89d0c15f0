"""What becomes of a job, its rows and its neighbours, whatever its handler does."""

import asyncio
import os
import re
import sys
import time
from contextlib import suppress
from datetime import datetime, timedelta, timezone
from types import SimpleNamespace

import django.db
import pytest
import sqlalchemy
import tailcar
from drivers import LIBPQ
from drivers.with_django import DjangoEffect
from subject import DRIVERS, WORK, Work

HOUR = timedelta(hours=1)
TICK = datetime(2020, 1, 2, 3, 4, 5, tzinfo=timezone.utc)


def handling(driver, misbehave):
    """Each job writes its effect, and that called "odd" then misbehaves."""
    pipeline = driver.pipeline()

    @pipeline.transaction(WORK)
    def handle(job, db):
        driver.write(job, db)
        if job.payload.name == "odd":
            misbehave(db)

    return pipeline


def raising(error, cause=None):
    def misbehave(_):
        raise error from cause

    return misbehave


def between_neighbours(outbox, pipeline, **options):
    before, odd, after = outbox.add("before"), outbox.add("odd"), outbox.add("after")
    assert outbox.deliver(pipeline, before, odd, after, **options) == []
    if outbox.job(after).status == "PENDING":
        assert outbox.send(after)
        outbox.db.execute("delete from tailcar_outbox.lane")
        outbox.deliver(pipeline, after)
    for neighbour in map(outbox.job, (before, after)):
        assert (neighbour.status, neighbour.attempt_count, neighbour.effects) == ("SUCCEEDED", 1, 1)
    return outbox.job(odd)


def test_rows_commit_once_with_the_completion_however_often_the_message_comes(outbox, driver):
    job_id = outbox.add()

    assert outbox.deliver(handling(driver, None), job_id, job_id) == []

    assert (outbox.job(job_id).status, outbox.job(job_id).effects) == ("SUCCEEDED", 1)


def test_log_of_a_failure_has_its_attempt_and_only_the_handlers_frames(outbox, driver, caplog):
    outbox.deliver(handling(driver, raising(ValueError("no mailbox"))), outbox.add("odd"))

    assert re.search(r"job \w+ \(attempt 1 of \d+\): ValueError: no mailbox", caplog.text)
    assert re.findall(r"line \d+, in (\w+)", caplog.text) == ["handle", "misbehave"]


def test_log_calls_a_snooze_by_that_name_and_keeps_its_released_field(outbox, caplog):
    caplog.set_level("INFO", "tailcar")

    outbox.deliver(handling(DRIVERS["psycopg"], raising(tailcar.Later(after=HOUR))), outbox.add("odd"))

    job, batch = caplog.records
    assert "(snoozed)" in job.message
    assert (batch.message, getattr(batch, "jobs.deferred")) == ("batch of work: 1 snoozed", 1)


def test_log_of_a_permanent_failure_has_its_reason_and_promises_no_attempt(outbox, driver, caplog):
    outbox.deliver(handling(driver, raising(tailcar.Permanent("GONE", "410"))), outbox.add("odd"))

    assert re.search(r"\(permanent: GONE\): .*410\n.* is dead\n", caplog.text)


@pytest.mark.parametrize("error", [tailcar.Permanent("GONE"), ValueError("no mailbox")])
def test_record_of_a_dead_job_has_its_exception(outbox, caplog, error):
    outbox.deliver(handling(DRIVERS["psycopg"], raising(error)), outbox.add("odd", tailcar.JobType("work", Work, max_attempts=1)))

    assert [record.exc_info[1] for record in caplog.records if record.levelname == "ERROR"] == [error]


def test_job_whose_last_attempt_crashed_is_logged_once_as_dead(outbox, caplog):
    job_id = outbox.add(job_type=tailcar.JobType("work", Work, max_attempts=1))
    outbox.db.execute("select tailcar_outbox.tailcar_claim('work', %s, '1 microsecond')", [outbox.message(job_id)])

    outbox.deliver(handling(DRIVERS["psycopg"], None), job_id, job_id)

    assert caplog.messages == [f"work job {job_id} is dead: ATTEMPTS_EXHAUSTED: {outbox.job(job_id).last_error}"]


def test_handler_that_yields_is_refused_even_behind_a_decorator(outbox):
    def handle(_):
        yield

    pipeline = tailcar.Pipeline()
    with pytest.raises(TypeError, match="contains `yield`"):
        pipeline.external(WORK)(handle)
    pipeline.external(WORK)(lambda job: handle(job.id))

    assert "contains `yield`" in outbox.run(pipeline).last_error


@pytest.mark.parametrize(
    ("key", "tick"),
    [("cron:2020-01-02T03:04:05Z", TICK), ("cron:2020-01-02T03:04:05Z#2", TICK), ("cron:2020-13-02T03:04:05Z", None), (None, None)],
)
def test_job_knows_its_key_its_group_and_its_tick(outbox, tailcar_jobs, key, tick):
    pipeline, jobs = tailcar.Pipeline(), []
    pipeline.external(WORK)(jobs.append)
    WORK.enqueue(outbox.db, Work(), key=key, group="é'\"")

    tailcar_jobs(pipeline, outbox.url).run_queued()

    [job] = jobs
    assert (job.key, job.group, job.tick, job.enqueued_at) == (key, "é'\"", tick, tick or outbox.job(job.id).enqueued_at)


def test_log_of_an_async_failure_has_no_frames_of_the_event_loop(outbox, caplog):
    pipeline = tailcar.Pipeline()

    @pipeline.external(WORK)
    async def handle(_):
        raise ValueError("no mailbox")

    outbox.deliver(pipeline, outbox.add())

    assert re.findall(r"line \d+, in (\w+)", caplog.text) == ["handle"]


@pytest.mark.parametrize(
    ("misbehave", "status", "attempts", "said"),
    [
        (raising(ValueError("no\0 \ud800")), "RETRY", 1, "ValueError: no"),
        (lambda _: sys.exit(3), "RETRY", 1, "SystemExit: 3"),
        (raising(asyncio.CancelledError()), "RETRY", 1, "CancelledError"),
        (raising(tailcar.Permanent("NO_ADDRESS", "closed")), "DEAD", 1, "NO_ADDRESS closed"),
        (raising(RuntimeError("mailing"), tailcar.Permanent("no word")), "DEAD", 1, "UNNAMED RuntimeError: mailing: no word"),
        (raising(tailcar.Later("not yet")), "RETRY", 0, "not yet"),
        (raising(tailcar.Busy("429")), "RETRY", 0, "429"),
        (lambda db: WORK.enqueue(db, Work("other"), key="before"), "DEAD", 1, "JOB_CONFLICT"),
    ],
)
def test_exception_decides_about_its_job_and_undoes_its_rows(outbox, driver, misbehave, status, attempts, said):
    job = between_neighbours(outbox, handling(driver, misbehave))

    assert (job.status, job.attempt_count, job.effects) == (status, attempts, 0)
    assert said in f"{job.dead_reason} {job.last_error}"
    assert job.event == ("NEW" if status == "RETRY" else "PUBLISHED")


@pytest.mark.parametrize("statement", ["commit", "rollback"])
@pytest.mark.parametrize("afterwards", ["select", "select 1 / 0"])
def test_handler_that_ends_the_transaction_is_not_run_again(outbox, driver, statement, afterwards):
    job = between_neighbours(outbox, handling(driver, lambda db: [driver.execute(db, sql) for sql in (statement, afterwards)]))

    assert (job.dead_reason, job.effects) == ("TRANSACTION_ENDED", 0)


def test_no_row_commits_without_its_job_even_if_the_connection_is_gone_afterwards(outbox, driver):
    def commit_and_vanish(db):
        for sql in ("commit", "select pg_terminate_backend(pg_backend_pid())"):
            with suppress(Exception):
                driver.execute(db, sql)

    assert between_neighbours(outbox, handling(driver, commit_and_vanish)).effects == 0


@pytest.mark.skipif(LIBPQ == "psycopg2", reason="its commit does nothing")
def test_with_statement_on_a_psycopg_connection_commits_nothing(outbox):
    def enter(db):
        with db:
            pass

    job = between_neighbours(outbox, handling(DRIVERS["psycopg"], enter))

    assert (job.dead_reason, job.effects) == ("TRANSACTION_ENDED", 0)


def test_process_that_a_handler_forks_ends_with_the_handler(outbox, driver):
    def fork(_):
        if not (child := os.fork()):
            sys.exit(7)
        assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7

    job = between_neighbours(outbox, handling(driver, fork))

    assert (job.status, job.effects) == ("SUCCEEDED", 1)


def test_async_django_handler_gets_a_new_connection_after_a_failover(outbox):
    pipeline = DRIVERS["django"].pipeline()

    @pipeline.external(WORK)
    async def write(job):
        await DjangoEffect.objects.acreate(job_id=job.id)

    for _ in range(2):
        outbox.deliver(pipeline, job_id := outbox.add())
        assert (outbox.job(job_id).status, outbox.job(job_id).effects) == ("SUCCEEDED", 1)
        outbox.disconnect_others()


def test_commit_of_a_session_waits_for_the_job(outbox):
    def commit_and_fail(session):
        session.commit()
        raise ValueError

    job = between_neighbours(outbox, handling(DRIVERS["sqlalchemy"], commit_and_fail))

    assert (job.status, job.effects) == ("RETRY", 0)


def test_stored_error_of_a_session_has_no_parameters(outbox):
    def divide(session):
        session.execute(sqlalchemy.text("select length(:mail) / 0"), {"mail": "ada@example.com"})

    job = between_neighbours(outbox, handling(DRIVERS["sqlalchemy"], divide))

    assert "division by zero" in job.last_error
    assert "ada@" not in job.last_error


def test_django_s_silent_rollback_is_no_success(outbox):
    job = between_neighbours(outbox, handling(DRIVERS["django"], lambda _: django.db.transaction.set_rollback(True)))

    assert (job.status, job.effects) == ("RETRY", 0)


def test_swallowed_error_of_the_database_is_no_success(outbox, driver):
    def swallow(db):
        with suppress(Exception):
            driver.execute(db, "select 1 / 0")

    job = between_neighbours(outbox, handling(driver, swallow))

    assert (job.status, job.attempt_count, job.effects) == ("RETRY", 1, 0)


@pytest.mark.parametrize("sql", ["select pg_terminate_backend(pg_backend_pid())", "do $$ begin raise deadlock_detected; end $$"])
def test_obstacle_costs_no_attempt(outbox, driver, sql):
    job = between_neighbours(outbox, handling(driver, lambda db: driver.execute(db, sql)))

    assert (job.status, job.attempt_count, job.blocked_count, job.effects) == ("RETRY", 0, 1, 0)


@pytest.mark.parametrize(
    "sql",
    [
        "set local role pg_monitor",
        "set role pg_monitor",
        "set search_path = ''",
        "select tailcar_outbox.tailcar_cancel_job('work', 'odd')",
    ],
)
def test_handler_s_role_path_or_cancellation_does_not_keep_its_job_from_finishing(outbox, driver, sql):
    job = between_neighbours(outbox, handling(driver, lambda db: driver.execute(db, sql)))

    assert (job.status, job.effects) == ("SUCCEEDED", 1)


def test_rows_of_a_job_that_was_cancelled_meanwhile_do_not_commit(outbox, driver):
    job_id = outbox.add("odd")

    def cancel_from_elsewhere(_):
        with tailcar.outside_transaction():
            WORK.cancel(outbox.db, "odd")

    outbox.deliver(handling(driver, cancel_from_elsewhere), job_id)

    assert (outbox.job(job_id).dead_reason, outbox.job(job_id).effects) == ("CANCELLED", 0)


@pytest.mark.parametrize(
    "hang",
    [
        lambda *_: time.sleep(60),
        pytest.param(
            lambda driver, db: driver.execute(db, "select pg_sleep(60)"),
            marks=pytest.mark.skipif(LIBPQ == "psycopg2", reason="a signal cannot interrupt its statements"),
        ),
    ],
)
def test_handler_that_runs_out_of_time_is_stopped_and_the_next_job_goes_back_to_the_outbox(outbox, driver, hang, monkeypatch):
    # Only the hanging job moves the clock. On a busy machine, the job before it would otherwise leave it no time to start.
    clock = SimpleNamespace(now=0.0, monotonic=lambda: clock.now, sleep=time.sleep)
    for module in ("_running.deadline", "_consumer.batch"):
        monkeypatch.setattr(f"tailcar.{module}.time", clock)

    def use_up_the_time(db):
        clock.now += 3
        hang(driver, db)

    pipeline = handling(driver, use_up_the_time)
    outbox.deliver(pipeline, outbox.add())

    job = between_neighbours(outbox, pipeline, seconds=4)

    assert (job.status, job.effects) == ("RETRY", 0)
    assert "time ran out" in job.last_error


def test_running_out_of_time_is_an_attempt_only_for_a_job_that_had_nearly_all_of_it(outbox, monkeypatch):
    pipeline, stopped = tailcar.Pipeline(), []
    # Only the slow job moves it, so a busy machine does not change whose fault it is.
    clock = SimpleNamespace(now=0.0, monotonic=lambda: clock.now, sleep=time.sleep)
    monkeypatch.setattr("tailcar._running.deadline.time", clock)

    @pipeline.external(WORK)
    async def wait(job):
        if job.payload.name == "slow":
            clock.now += 0.25
            return
        clock.now += {"late": 1.75, "first": 1}[job.payload.name]
        try:
            await asyncio.Event().wait()
        except asyncio.CancelledError:
            stopped.append(job.payload.name)
            raise

    slow, late, first = outbox.add("slow"), outbox.add("late"), outbox.add("first")
    outbox.deliver(pipeline, slow, late, seconds=3)
    outbox.deliver(pipeline, first, seconds=2)

    assert [outbox.job(job_id).attempt_count for job_id in (slow, late, first)] == [1, 0, 1]
    assert stopped == ["late", "first"]


def test_call_that_was_made_is_not_repeated_because_the_connection_was_lost(outbox, driver):
    pipeline, calls = driver.pipeline(), []

    @pipeline.external(WORK)
    def call(job):
        calls.append(job)
        outbox.disconnect_others()

    job_id = outbox.add("key")

    assert outbox.deliver(pipeline, job_id) == []

    row = outbox.job(job_id)
    assert row.status == "SUCCEEDED"
    assert calls == [tailcar.Job(job_id, Work("key"), "key", 1, row.max_attempts, 0, row.enqueued_at)]


@pytest.mark.parametrize("payload", ['{"name": 17}', '{"name": null}', '{"name": 1e400}'])
def test_payload_that_does_not_fit_its_class_is_dead_without_a_run(outbox, payload):
    job_id = outbox.value("select job_id from tailcar_outbox.tailcar_enqueue_job('work', %s)", payload)

    assert outbox.deliver(handling(DRIVERS["psycopg"], None), job_id) == []

    job = outbox.job(job_id)
    assert (job.dead_reason, job.effects) == ("BAD_PAYLOAD", 0)
    assert "does not match Work: name" in job.last_error


@pytest.mark.parametrize(("error", "pauses"), [(tailcar.Later(after=HOUR), False), (tailcar.Busy(after=HOUR), True)])
def test_later_holds_back_its_job_and_busy_its_destination(outbox, error, pauses):
    odd, other = outbox.add("odd"), outbox.add()

    assert outbox.deliver(handling(DRIVERS["psycopg"], raising(error)), odd, other) == []

    assert 3500 < outbox.job(odd).wait <= 3600
    assert (outbox.job(other).status, outbox.job(other).event) == (("PENDING", "NEW") if pauses else ("SUCCEEDED", "PUBLISHED"))
