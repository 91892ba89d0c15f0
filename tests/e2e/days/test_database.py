"""A stack works off its backlog while its database is short of connections, away, or behind a proxy."""

import time
from contextlib import closing
from pathlib import Path

import pytest

from tools.bench.days.day import Day, python, rust
from tools.stack import postgres, sql

from .test_days import in_each_language

FIRST_TRY = "status = 'SUCCEEDED' and attempt_count = 1"


@pytest.fixture
def day(server):
    with closing(Day(server, timeout_s=15)) as day:
        yield day


@in_each_language
def test_sandboxes_that_a_deploy_leaves_frozen_lose_their_connections_at_no_cost_to_a_job(server, day, consumer):
    def connections():
        return day.rows("select count(*) from pg_stat_activity where application_name like 'tailcar%'")[0][0]

    [[database]] = day.rows("select current_database()")
    with sql.session(server, database) as backup:
        backup.run("begin isolation level repeatable read; select 1")
        day.enqueue(1000, "call", {"wait": 0.5})
        day.invoke(rust("relay"))
        day.start_consumer(consumer, concurrency=5)
        day.wait_until(lambda: day.count(FIRST_TRY) > 300)
        day.deploy()
        day.wait_until(lambda: not len(day.queue))
    assert connections() > 0
    day.wait_until(lambda: connections() == 0, 60)

    # The new sandboxes have lost their connections too, and find that out when they thaw.
    day.enqueue(100, "call", {"wait": 0.5})
    day.start_schedules()
    day.finish()

    assert day.count(FIRST_TRY) == day.calls() == 1100


@in_each_language
def test_outage_of_the_database_repeats_only_the_calls_that_were_running(server, day, consumer):
    day.enqueue(100, "call", {"wait": 3})
    day.invoke(rust("relay"))
    day.start_consumer(consumer)
    day.wait_until(lambda: day.count(FIRST_TRY) > 0)

    postgres.stop(server)
    time.sleep(40)
    restarted = postgres.start(Path(server["folder"]).parent)
    try:
        day.start_schedules()
        day.wait_until(lambda: day.count("status = 'SUCCEEDED'") == 100, 600)
    finally:
        postgres.stop(restarted)

    assert day.calls() <= 120


@pytest.mark.parametrize(("program", "job_type"), [(rust, "call"), (rust, "write"), (python, "call"), (python, "async-call")])
def test_consumer_sends_no_setting_that_would_pin_its_session_in_rds_proxy(server, day, program, job_type):
    day.enqueue(8, job_type, {})
    day.enqueue(1, job_type, {"fails": True})
    day.enqueue(1, job_type, {"megabytes": 0.5})  # This job is unrunnable, since the number must be whole.
    day.invoke(rust("relay"))
    [[database]] = day.rows("select current_database()")
    sql.execute(server, f"alter database {database} set log_statement = 'all'")
    earlier = (log := Path(server["log"])).read_text()

    day.invoke(program(DATABASE_POOLER="transaction"), {"Records": day.queue.receive(10)})

    statements = log.read_text().removeprefix(earlier).lower()
    assert "tailcar_claim" in statements
    assert "set_config" not in statements
    assert ": set " not in statements
    assert day.count(FIRST_TRY) == 8
    assert day.count("unrunnable_count = 1") == 1
    assert day.rows("select ran_on from job_failure") == [[f"Lambda request {'0' * 36}"]]
