"""The fixture that users test their handlers with."""

import asyncio
import gc
from contextlib import asynccontextmanager
from datetime import datetime, timedelta, timezone

import psycopg
import pytest
import tailcar
from subject import WORK, Work, fail_once


@pytest.mark.parametrize(("way", "runs"), [("run", 1), ("deliver_twice", 1), ("crash_and_retry", 2)])
def test_handler_s_rows_are_written_once_in_each_way(tailcar_jobs, outbox, driver, way, runs):
    pipeline, attempts = driver.pipeline(), []

    @pipeline.transaction(WORK)
    def handle(job, db):
        driver.write(job, db)
        attempts.append(job.attempt)

    outcome = getattr(tailcar_jobs(pipeline, outbox.url), way)(WORK, Work())

    assert (outcome.state, outcome.error, attempts) == ("succeeded", None, [1, 2][:runs])
    assert outbox.value("select count(*) from effect") == 1


def test_crash_shows_that_a_call_is_made_twice_and_the_outbox_is_installed_for_it(tailcar_jobs, empty_url):
    pipeline, calls = tailcar.Pipeline(), []

    @pipeline.external(WORK)
    async def call(job):
        calls.append(job.id)

    assert tailcar_jobs(pipeline, empty_url).crash_and_retry(WORK, Work()).state == "succeeded"

    with psycopg.connect(empty_url) as db:
        assert calls == 2 * list(db.execute("select job_id from tailcar_outbox.job").fetchone())


@pytest.mark.parametrize("way", ["run", "deliver_twice", "crash_and_retry"])
def test_outcome_has_what_the_handler_raised(tailcar_jobs, outbox, way):
    pipeline, error = tailcar.Pipeline(), tailcar.Permanent("NO")

    @pipeline.external(WORK)
    def refuse(_):
        raise error

    outcome = getattr(tailcar_jobs(pipeline, outbox.url), way)(WORK, Work())

    assert (outcome.state, outcome.error) == ("dead", error)


def test_handler_has_its_whole_time_before_a_crash_and_a_new_connection_after_it(tailcar_jobs, outbox):
    pipeline, seen = tailcar.Pipeline(), []
    idle = "select pg_backend_pid(), current_setting('idle_in_transaction_session_timeout')::interval > '10 s'"
    pipeline.transaction(WORK)(lambda _, db: seen.append(db.execute(idle).fetchone()))

    tailcar_jobs(pipeline, outbox.url).crash_and_retry(WORK, Work())

    assert list(dict(seen).values()) == [True, True]


def test_handler_can_fail_its_test(tailcar_jobs, outbox):
    pipeline = tailcar.Pipeline()
    pipeline.external(WORK)(lambda _: pytest.fail("it must not run"))

    with pytest.raises(pytest.fail.Exception, match="it must not run"):
        tailcar_jobs(pipeline, outbox.url).run(WORK, Work())


def test_queued_jobs_run_with_their_follow_ups_once_each_and_can_be_cleared(tailcar_jobs, outbox):
    pipeline = tailcar.Pipeline()

    @pipeline.transaction(WORK)
    def handle(job, db):
        if job.payload.name != "first":
            raise ValueError(job.payload.name)
        WORK.enqueue(db, Work("follow-up"))

    WORK.enqueue(outbox.db, Work("first"), key="first")
    WORK.enqueue(outbox.db, Work("later"), run_at=datetime(2100, 1, 1, tzinfo=timezone.utc))
    jobs = tailcar_jobs(pipeline, outbox.url)

    assert [(each.state, str(each.error)) for each in jobs.run_queued()] == [("succeeded", "None"), ("retrying", "follow-up")]
    jobs.clear()
    assert WORK.state(outbox.db, "first") is None


def test_outbox_in_production_is_refused(tailcar_jobs, outbox):
    outbox.db.execute("insert into tailcar_outbox.tailcar_runner (is_local) values (false)")

    with pytest.raises(tailcar.Error, match="belongs to a deployed stack"):
        tailcar_jobs(tailcar.Pipeline(), outbox.url)


def test_async_handlers_of_plain_tests_share_one_loop(tailcar_jobs, outbox):
    pipeline, loops = tailcar.Pipeline(), []

    @pipeline.external(WORK)
    async def call(_):
        loops.append(asyncio.get_running_loop())

    for _ in range(2):
        jobs = tailcar_jobs(pipeline, outbox.url)
        jobs.run(WORK, Work())
        jobs._close()

    assert loops[0] is loops[1]


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
def test_async_test_is_told_to_await_its_jobs_and_their_timeouts_hold(tailcar_jobs, outbox):
    pipeline = tailcar.Pipeline()
    pipeline.external(WORK, timeout=timedelta(seconds=1))(lambda _: asyncio.sleep(600))

    async def test():
        with pytest.raises(pytest.fail.Exception, match="async with tailcar_jobs"):
            tailcar_jobs(pipeline, outbox.url).run(WORK, Work())
        async with tailcar_jobs(pipeline, outbox.url) as jobs:
            assert "timeout of 1 s" in str((await jobs.run(WORK, Work())).error)

    asyncio.run(test())
    gc.collect()


@pytest.mark.parametrize("hanging", ["lifespan", "handler"])
def test_async_test_that_is_cancelled_cancels_what_it_waits_for(tailcar_jobs, outbox, hanging):
    seen = []

    async def test():
        hangs = asyncio.Event()

        async def work(name):
            if name == hanging:
                hangs.set()
                await asyncio.sleep(30)
                seen.append("not cancelled")

        @asynccontextmanager
        async def lifespan():
            await work("lifespan")
            yield
            seen.append("exited")

        pipeline = tailcar.Pipeline(lifespan=lifespan)
        pipeline.external(WORK)(lambda _: work("handler"))

        async def run():
            async with tailcar_jobs(pipeline, outbox.url) as jobs:
                await jobs.run(WORK, Work())

        running = asyncio.create_task(run())
        await hangs.wait()
        running.cancel()
        with pytest.raises(asyncio.CancelledError):
            await running

    asyncio.run(test())

    assert seen == (["exited"] if hanging == "handler" else [])


def test_job_can_have_a_key_a_group_or_a_tick(tailcar_jobs, outbox):
    pipeline, seen, tick = tailcar.Pipeline(), [], datetime(2027, 1, 4, 9, tzinfo=timezone(timedelta(hours=9)))
    pipeline.external(WORK)(lambda job: seen.append((job.key, job.group, job.tick)))
    jobs = tailcar_jobs(pipeline, outbox.url)

    for _ in range(2):
        jobs.run(WORK, Work(), key="a", group="acme")
    jobs.run(WORK, Work(), tick=tick)

    assert seen == [("a", "acme", None), ("cron:2027-01-04T00:00:00Z", None, tick)]


@pytest.mark.parametrize("error", [tailcar.Later, tailcar.Busy, tailcar.GroupBusy, tailcar.Retry])
def test_job_that_waits_can_be_run_at_once(tailcar_jobs, outbox, error):
    pipeline, errors = tailcar.Pipeline(), [error(after=timedelta(hours=1))]
    pipeline.limit("work", concurrency=1)

    @pipeline.external(WORK)
    def handle(_):
        if errors:
            raise errors.pop()

    jobs = tailcar_jobs(pipeline, outbox.url)
    jobs.run(WORK, Work(), group="acme")

    assert (jobs.run_queued(), [each.state for each in jobs.run_retries()]) == ([], ["succeeded"])


def test_job_that_is_run_again_by_its_key_gets_its_next_attempt(tailcar_jobs, outbox):
    pipeline = tailcar.Pipeline()
    pipeline.external(WORK)(fail_once)
    jobs = tailcar_jobs(pipeline, outbox.url)

    assert [jobs.run(WORK, Work(), key="a").state for _ in range(2)] == ["retrying", "succeeded"]


def test_job_that_never_ends_fails_its_test(tailcar_jobs, outbox, monkeypatch):
    monkeypatch.setattr("tailcar._kit.STEPS_MAX", 5)
    pipeline, endless = tailcar.Pipeline(), tailcar.JobType("work", Work, checkpoint=int)
    pipeline.external(endless)(lambda _: tailcar.Continue(0))

    with pytest.raises(tailcar.Error, match="has not ended after 5 steps"):
        tailcar_jobs(pipeline, outbox.url).run(endless, Work())
