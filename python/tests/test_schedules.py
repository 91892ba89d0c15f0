"""Schedules that a service stores in its own transaction. django_cases.py has those of tasks."""

import asyncio
import os
import signal
from collections import defaultdict
from contextlib import suppress
from datetime import datetime, timedelta, timezone
from itertools import pairwise
from zoneinfo import ZoneInfo

import pydantic
import pytest
import tailcar
from hosts import Host
from subject import WORK, Work, until
from test_enqueuing import Undo, each_way

MONDAYS = {"key": "acme", "cron": "0 9 * * MON", "zone": "Asia/Tokyo"}
SCHEDULES = "select count(*) from tailcar_outbox.tailcar_schedule_detail"


@each_way
def test_schedule_is_set_read_and_removed_with_the_callers_transaction(outbox, transaction):
    with suppress(Undo), transaction(outbox.url) as call:
        call(WORK.schedule, Work(), **MONDAYS)
        raise Undo
    assert outbox.value(SCHEDULES) == 0

    with transaction(outbox.url) as call:
        assert call(WORK.get_schedule, "acme") is None
        assert call(WORK.schedule, Work("first"), **MONDAYS) == "created"
        assert outbox.value(SCHEDULES) == 0
    with transaction(outbox.url) as call:
        assert call(WORK.schedule, Work("first"), **MONDAYS) == "unchanged"
        assert (
            call(WORK.schedule, Work("ü %s :key"), key="acme", cron="0 8 1 * *", zone=ZoneInfo("Europe/Berlin"), group="eu")
            == "changed"
        )
    with transaction(outbox.url) as call:
        assert call(WORK.get_schedule, "acme") == tailcar.Schedule(
            Work("ü %s :key"), "0 8 1 * *", "Europe/Berlin", "eu", *[None] * 5
        )
        assert [call(WORK.unschedule, "acme") for _ in range(2)] == ["removed", "unknown"]
    assert outbox.value(SCHEDULES) == 0


@each_way
def test_bad_value_raises_at_once_and_the_transaction_goes_on(outbox, transaction):
    with transaction(outbox.url) as call:
        call(WORK.schedule, Work(), **MONDAYS)
        for argument, value, words in [
            ("cron", "0 25 * * *", "hour"),
            ("cron", "every monday", "five fields"),
            ("cron", "0 0 30 2 *", "date"),
            ("cron", "0 9 * * *\0", "NUL"),
            ("cron", None, "five fields"),
            ("zone", "Mars/Olympus", "Mars/Olympus"),
            ("key", "", "key"),
            ("group", "", "group"),
        ]:
            with pytest.raises(tailcar.InvalidSchedule, match=words) as refused:
                call(WORK.schedule, Work("other"), **MONDAYS | {argument: value})
            assert refused.value.argument == argument and "tailcar_" not in str(refused.value)

    assert WORK.get_schedule(outbox.db, "acme").payload == Work()


def test_key_that_is_no_string_is_not_taken_for_an_old_schema(outbox):
    for call in (lambda: WORK.schedule(outbox.db, Work(), **MONDAYS | {"key": 17}), lambda: WORK.get_schedule(outbox.db, 17)):
        with pytest.raises(TypeError, match="key must be a string"):
            call()


def test_writers_role_suffices(outbox, migrated):
    outbox.db.execute(f"set role tailcar_{migrated}_writer")

    WORK.schedule(outbox.db, Work(), **MONDAYS)

    assert (WORK.get_schedule(outbox.db, "acme").cron, WORK.unschedule(outbox.db, "acme")) == (MONDAYS["cron"], "removed")


@pytest.mark.parametrize("in_sql", [False, True])
def test_handler_that_sets_a_bad_schedule_dies_at_once(outbox, in_sql):
    pipeline = tailcar.Pipeline()

    @pipeline.transaction(WORK)
    def handle(job, db):
        if in_sql:
            db.cursor().execute("select tailcar_outbox.tailcar_set_schedule('work', 'acme', 'often')")
        WORK.schedule(db, Work(), key="acme", cron="often")

    assert outbox.run(pipeline).dead_reason == "BAD_PAYLOAD"


class Report(pydantic.BaseModel):
    customer: str
    pages: int = 1


def test_fixture_fires_one_tick_after_another_with_the_schedules_payload_and_group(tailcar_jobs, outbox):
    report, pipeline, seen = (tailcar.JobType("report", Report, destination="mail", max_attempts=3), tailcar.Pipeline(), [])
    pipeline.external(report)(seen.append)
    jobs, key = tailcar_jobs(pipeline, outbox.url), "acme:\n#1"
    report.schedule(outbox.db, Report(customer="acme"), **MONDAYS | {"key": key}, group="eu")

    ticks = [jobs.fire_schedule(report, key) for _ in range(2)]

    assert [outcome.state for outcome in jobs.run_queued()] == ["succeeded"] * 2
    assert timedelta() < ticks[0] - datetime.now(timezone.utc) <= ticks[1] - ticks[0] == timedelta(days=7)
    assert f"{ticks[0].astimezone(ZoneInfo('Asia/Tokyo')):%a %H:%M}" == "Mon 09:00"
    assert [(job.tick, job.group, job.max_attempts, job.payload.model_fields_set) for job in seen] == [
        (tick, "eu", 3, {"customer"}) for tick in ticks
    ]
    jobs.clear()
    with pytest.raises(tailcar.Error, match="report has no schedule"):
        jobs.fire_schedule(report, key)


def test_async_test_fires_a_tick(tailcar_jobs, outbox):
    pipeline, ticks = tailcar.Pipeline(), []
    pipeline.external(WORK)(lambda job: ticks.append(job.tick))
    WORK.schedule(outbox.db, Work(), **MONDAYS)

    async def test():
        async with tailcar_jobs(pipeline, outbox.url) as jobs:
            tick = await jobs.fire_schedule(WORK, "acme")
            await jobs.run_queued()
            assert ticks == [tick]

    asyncio.run(test())


JOBS = """
import tailcar
from drivers import WORK
pipeline = tailcar.Pipeline()

@pipeline.transaction(WORK)
def write(job, db):
    db.cursor().execute("insert into effect (job_id) values (%s)", [f"{job.payload.name} {job.tick.isoformat()}"])
"""
EFFECTS = "select count(*) from effect"
CAUGHT_UP = """select not exists (select from tailcar_outbox.tailcar_schedule_detail where job_type = 'work' and due_at <= now())
                  and not exists (select from tailcar_outbox.outbox where enqueued_at <= now())"""


def assert_each_tick_gets_one_job(outbox, start_host, others=0):
    """Kills a host while it catches up on ten minutes of 20 schedules, beside one that cannot fire."""
    keys = [f"customer-{number}" for number in range(20)]
    tailcar.JobType("unhandled", Work).schedule(outbox.db, Work(), key="broken", cron="* * * * *")
    for key in keys:
        WORK.schedule(outbox.db, Work(key), key=key, cron="* * * * *", zone="Asia/Kathmandu")
    outbox.elapse("10 min")

    first, *_ = [start_host() for _ in range(1 + others)]
    until(lambda: outbox.value(EFFECTS))
    os.killpg(first.pid, signal.SIGKILL)
    start_host()
    until(lambda: outbox.value(EFFECTS) >= 200 and outbox.value(CAUGHT_UP), 120)

    ticks = defaultdict(list)
    for key, tick in map(str.split, outbox.value("select array(select job_id from effect order by 1)")):
        ticks[key].append(datetime.fromisoformat(tick))
    for key in keys:
        assert len(ticks[key]) >= 10 and {later - earlier for earlier, later in pairwise(ticks[key])} == {timedelta(minutes=1)}
    stored = WORK.get_schedule(outbox.db, keys[0])
    assert stored.next_tick - stored.last_tick == timedelta(minutes=1)
    assert outbox.job(stored.last_job_id).payload == {"name": keys[0]} and stored.last_state
    assert "unhandled" in tailcar.JobType("unhandled", Work).get_schedule(outbox.db, "broken").error


@pytest.mark.slow
def test_each_tick_of_a_stored_schedule_gets_one_job_with_two_workers(outbox, start, tmp_path):
    host = Host("worker", outbox, start, tmp_path)
    assert_each_tick_gets_one_job(outbox, lambda: host.start(JOBS, "--lease=3"), others=1)


@pytest.mark.slow
def test_each_tick_of_a_stored_schedule_gets_one_job_with_the_lambda_consumer(outbox, start, tmp_path):
    """A local run has the stack's reconciler, relay and consumer."""
    host = Host("local run", outbox, start, tmp_path)
    assert_each_tick_gets_one_job(outbox, lambda: host.start(JOBS))
