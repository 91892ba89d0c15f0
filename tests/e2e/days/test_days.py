"""A job that works alone works in any backlog, with Lambda's share of a core and its limit on memory.

Most functions here have a third of the default timeout, and their jobs are shorter by as much.
"""

import time
from contextlib import ExitStack, closing

import pytest

from e2e.support.clock import elapse
from tools.bench.days.day import Day, python, rust

in_each_language = pytest.mark.parametrize("consumer", [rust(), python(AT_ONCE="10")], ids=["rust", "python"])


@pytest.fixture
def day(server):
    with closing(Day(server, timeout_s=15, seed=1)) as day:
        yield day


def start(day, *consumers):
    day.invoke(rust("relay"))
    day.start_schedules()
    for consumer in consumers:
        day.start_consumer(consumer, concurrency=2 // len(consumers))


def work_off(day, *consumers):
    start(day, *consumers)
    day.wait_until(lambda: not day.count("finished_at is null"), 900)


@in_each_language
def test_jobs_that_compute_lose_no_attempt(day, consumer):
    day.enqueue(40, "call", {"cpu": 0.6})

    work_off(day, consumer)

    assert day.count("status = 'SUCCEEDED' and attempt_count = 1") == 40
    assert day.calls() > 40, "no job was ever cut off"


def test_threads_in_rust_that_ignore_the_stop_signal_kill_no_job(day):
    day.enqueue(30, "call", {"cpu": 0.6, "ignores_stop": True})

    work_off(day, rust())

    assert day.count("status = 'SUCCEEDED'") == 30


@in_each_language
def test_jobs_that_need_a_third_of_the_memory_lose_one_attempt_at_most(day, consumer):
    day.enqueue(100, "call", {"megabytes": 170, "wait": 1})

    work_off(day, consumer)

    assert day.count("status = 'SUCCEEDED' and attempt_count <= 2") == 100
    assert 0 < day.count("attempt_count = 2") < 70


def test_jobs_that_call_and_then_write_lose_no_attempt_and_write_once(day):
    day.enqueue(40, "write", {"wait": 6, "write": 1})

    work_off(day, rust())

    assert day.count("status = 'SUCCEEDED' and attempt_count = 1") == 40
    assert day.rows("select count(*) from effect") == [[40]]


FLEETS = {
    "rust": lambda: [rust()],
    "python": lambda: [python(AT_ONCE="10")],
    "serial": lambda: [python()],
}


@pytest.mark.parametrize("fleet", FLEETS)
def test_only_the_jobs_that_do_not_fit_their_function_die(day, fleet):
    consumers = FLEETS[fleet]()
    for _ in range(2):
        day.enqueue(8, "call", {"wait": 1})
        day.enqueue(2, "call", {"wait": 6}, attempts=1)
        day.enqueue(2, "call", {"wait": 10})
        day.enqueue(1, "call", {"wait": 3600}, attempts=2)
    day.enqueue(1, "call", {"wait": 3600, "megabytes": 600}, attempts=2)

    work_off(day, *consumers)

    assert (day.count("status = 'SUCCEEDED'"), day.count("status = 'DEAD' and payload ->> 'wait' = '3600'")) == (24, 3)


def test_limit_lets_a_small_group_pass_the_backlog_of_a_large_one(day):
    enqueue = """select tailcar_enqueue_in_group('{}', 'call', '{{"wait": 0.5}}', null, 'work') from generate_series(1, {})"""
    day.invoke(rust("reconciler", LIMIT="3"))
    day.rows(enqueue.format("large", 200))
    day.start_schedules(LIMIT="3")
    day.start_consumer(python())
    day.wait_until(lambda: day.count("status = 'SUCCEEDED'") > 0)

    day.rows(enqueue.format("small", 1))
    day.wait_until(lambda: day.count("status = 'SUCCEEDED' and group_name = 'small'") == 1)

    assert day.count("status = 'SUCCEEDED'") < 100


def test_backlog_of_three_hours_is_sent_once_and_again_soon_after_a_purge(day):
    def pass_minutes(minutes, **settings):
        day.rows(elapse(f"{minutes} min"))
        day.invoke(rust("reconciler", **settings))
        day.invoke(rust("relay"))

    day.enqueue(2000, "call", {})
    day.invoke(rust("relay"))
    for _ in range(45):
        day.invoke(rust(), {"Records": (records := day.queue.receive(10))})
        day.queue.delete(record["messageId"] for record in records)
        pass_minutes(4)
    assert day.queue.sent == 2000

    day.queue.purge()
    pass_minutes(2, RECONCILER_DELAYS='{"work": 3630}')
    assert len(day.queue) == 0
    pass_minutes(0, RECONCILER_DELAYS='{"other": 3630}')
    assert len(day.queue) == day.count("finished_at is null") > 1500


@in_each_language
def test_provider_that_hangs_for_ten_minutes_fires_the_alarm_and_leaves_no_slow_consumer(server, consumer):
    with closing(Day(server)) as day:
        day.enqueue(4000, "call", {"wait": 1})
        day.outage.touch()
        start(day, consumer)
        looks = [time.sleep(60) or day.is_failing() for _ in range(10)]
        day.outage.unlink()
        time.sleep(110)
        running = [time.sleep(0.5) or day.count("lease_until > now()") for _ in range(20)]

        assert max(running) == 20
        assert any(looks[:7]), "one such look keeps the alarm on for 15 minutes"
        assert day.count("status = 'DEAD'") == 0


def test_consumer_that_finishes_nothing_fires_the_alarm_within_seven_minutes_and_a_slow_one_does_not(server):
    # The days run side by side, since they mostly wait. Each has a timeout, a consumer, its jobs' work, and their number.
    cases = {
        "missing module": (45, python("missing.handler"), {}, 5),
        "one job runs out of memory": (45, rust(), {"megabytes": 600, "wait": 60}, 1),
        "a few jobs hang": (45, rust(), {"wait": 3600}, 10),
        "a backlog hangs": (45, rust(), {"wait": 3600}, 300),
        "slow": (900, rust(), {"wait": 600}, 30),
    }
    with ExitStack() as stack:
        days = {name: stack.enter_context(closing(Day(server, case[0]))) for name, case in cases.items()}
        end = time.monotonic() + 7 * 60
        for name, (_, consumer, work, jobs) in cases.items():
            days[name].enqueue(jobs, "call", work)
            start(days[name], consumer)
        fired = set()
        for minutes_left in reversed(range(7)):
            time.sleep(max(end - 60 * minutes_left - time.monotonic(), 0))
            fired |= {name for name, day in days.items() if day.is_failing()}
            print(f"minute {7 - minutes_left}: {sorted(fired)}")

        assert fired == cases.keys() - {"slow"}
        assert days["slow"].count("lease_until > now()") > 0
        assert not days["missing module"].is_failing(LEFT_TO_WORKERS="work")
        assert days["a few jobs hang"].rows("select min(ran_on) from job_failure") == [[f"Lambda request {'0' * 36}"]]
