"""What a real consumer does in a paused destination, and with a job that uses up its invocation."""

import os
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial

import pytest

from tools.bench.days.day import NEW_CONCURRENCY, VENV, Day, rust
from tools.bench.days.day import python as quiet_python
from tools.stack import cargo_build
from tools.stack.paths import HOME, PROJECT
from tools.stack.say import Failed

python = partial(quiet_python, AWS_LAMBDA_LOG_LEVEL="INFO")
in_each_language = pytest.mark.parametrize("consumer", [rust(), python(), python(AT_ONCE="10")], ids=["rust", "serial", "threads"])

IN_OUTBOX = "status = 'PENDING' and message_status = 'NEW'"
BY_HANDLER = "select tailcar_pause('work', '{} s', '5 min')"
BY_OPERATOR = "update lane set pause_count = 1, paused_until = now() + '{} s', paused_by = 'ada'"
SLEEPS = "for the end of a short pause"


@pytest.fixture(scope="module", autouse=True)
def command():
    cargo_build.build(["tailcar"], HOME / "logs/build.log")


def next_batch(day):
    day.invoke(rust("relay"))
    return {"Records": day.queue.receive(10)}


@in_each_language
def test_short_pause_costs_no_message_but_an_only_attempt_does_not_start_late(server, consumer):
    with closing(Day(server, timeout_s=45)) as day, day.sandbox(consumer) as sandbox:
        sandbox.invoke({"Records": []})
        day.enqueue(1, "call", {}, attempts=1)
        day.enqueue(8, "call", {})
        day.enqueue(1, "call", {}, attempts=1)
        batch = next_batch(day)
        day.rows(BY_HANDLER.format(5))

        assert sandbox.invoke(batch) == {"batchItemFailures": []}

        assert day.count("status = 'SUCCEEDED' and attempt_count = 1") == 8
        assert day.count(f"max_attempts = 1 and {IN_OUTBOX}") == 2


@in_each_language
def test_pause_that_leaves_nearly_all_of_the_time_costs_jobs_with_one_attempt_no_message(server, consumer):
    with closing(Day(server, timeout_s=600)) as day, day.sandbox(consumer) as sandbox:
        sandbox.invoke({"Records": []})
        day.enqueue(10, "call", {}, attempts=1)
        batch = next_batch(day)
        day.rows(BY_HANDLER.format(3))

        assert sandbox.invoke(batch) == {"batchItemFailures": []}

        assert (day.count("status = 'SUCCEEDED'"), SLEEPS in sandbox.log.read_text()) == (10, True)


@pytest.mark.parametrize("consumer", [rust(AT_ONCE="1"), python()], ids=["rust", "python"])
def test_refused_call_costs_only_its_own_job_a_message(server, consumer):
    with closing(Day(server, timeout_s=120)) as day, day.sandbox(consumer) as sandbox:
        day.enqueue(1, "call", {"is_refused": True})
        day.enqueue(9, "call", {})

        assert sandbox.invoke(next_batch(day)) == {"batchItemFailures": []}

        assert day.count("status = 'SUCCEEDED' and attempt_count = 1") == 9
        assert day.rows("select count(*) from outbox where sent_at is null") == [[1]]


@in_each_language
@pytest.mark.parametrize("pause", [BY_OPERATOR.format(20), BY_HANDLER.format(50)], ids=["operator", "long"])
def test_operators_pause_and_a_long_one_are_spent_in_the_outbox(server, consumer, pause):
    with closing(Day(server, timeout_s=120)) as day, day.sandbox(consumer) as sandbox:
        day.enqueue(10, "call", {})
        batch = next_batch(day)
        day.rows(pause)

        sandbox.invoke(batch)

        assert (day.count(IN_OUTBOX), SLEEPS in sandbox.log.read_text()) == (10, False)


@in_each_language
def test_sleeping_consumer_holds_nothing_and_obeys_an_operators_pause_that_begins_meanwhile(server, consumer):
    with closing(Day(server, timeout_s=120)) as day, day.sandbox(consumer) as sandbox, ThreadPoolExecutor() as beside:
        day.enqueue(10, "call", {})
        batch = next_batch(day)
        day.rows(BY_HANDLER.format(10))
        invocation = beside.submit(sandbox.invoke, batch)
        day.wait_until(lambda: SLEEPS in sandbox.log.read_text(), 60)

        assert day.count("status = 'PENDING'") == 10
        assert day.rows("select from pg_stat_activity where state like 'idle in transaction%'") == []

        day.rows(BY_OPERATOR.format(3600))
        invocation.result()
        assert (day.count(IN_OUTBOX), day.calls()) == (10, 0)


@pytest.mark.parametrize("consumer", [rust(), python(AT_ONCE="10")], ids=["rust", "python"])
def test_jobs_that_are_cut_off_after_a_pause_lose_no_attempt_and_lower_no_concurrency(server, consumer):
    job_type = "call" if consumer.path.name == "days" else "async-call"
    with closing(Day(server, timeout_s=20)) as day, day.sandbox(consumer) as sandbox:
        for pause_s, is_lowered in [(4, False), (0, True)]:
            day.rows("delete from job")
            day.enqueue(10, job_type, {"wait": 3600})
            batch = next_batch(day)
            day.rows(BY_HANDLER.format(pause_s))

            sandbox.invoke(batch)

            assert day.count("status = 'RETRY' and attempt_count = 0") == 10
            assert any(words in sandbox.log.read_text() for words in ("has changed how many", "now runs at most")) == is_lowered
            day.queue.purge()


@pytest.mark.parametrize("consumer", [rust(), python()], ids=["rust", "python"])
@pytest.mark.parametrize(
    ("visibility_s", "max_age", "waits"), [(120, "null", (60, 120)), (290, "'1 hour'", (-60, 2)), (3600, "null", (240, 300))]
)
def test_job_that_used_up_its_invocation_waits_as_after_a_crash_and_is_advised_to_become_a_chain(
    server, consumer, visibility_s, max_age, waits
):
    with closing(Day(server, timeout_s=20, visibility_s=visibility_s)) as day, day.sandbox(consumer) as sandbox:
        arguments = f"""'call', '{{"wait": 3600}}', 'slow', 'work', max_attempts => 8, max_age => {max_age}"""
        day.rows(f"select tailcar_enqueue_job({arguments})")
        sandbox.invoke({"Records": []})

        sandbox.invoke(next_batch(day))

        [[attempts, wait]] = day.rows("select attempt_count, date_part('epoch', next_attempt_at - now()) from jobs")
        assert attempts == 1 and waits[0] < wait <= waits[1]
        assert "into steps" in said(day, "show", "slow")
        day.rows("select tailcar_record_death(outbox, 'ATTEMPTS_EXHAUSTED', null) from outbox")
        assert "into steps" in said(day, "dead")


def test_thread_that_ignores_its_types_timeout_has_used_up_its_invocation(server):
    with closing(Day(server, timeout_s=20)) as day, day.sandbox(python(AT_ONCE="10", TYPE_TIMEOUT="1")) as sandbox:
        day.enqueue(2, "call", {"wait": 3600})

        with pytest.raises(Failed):
            sandbox.invoke(next_batch(day))

        assert day.count("attempt_count = 1 and next_attempt_at > now() + '1 min'") == 2


def test_new_template_has_the_concurrency_that_the_benchmark_uses(tmp_path):
    def default_after_init():
        paths = {"PATH": f"{VENV}/bin:{os.environ['PATH']}", "PYTHONPATH": f"{PROJECT}/python/src:{PROJECT}/tests/days"}
        assert "up to date" in tailcar("init", "jobs", "--stack=shop", cwd=tmp_path, **paths)
        return int(re.search(r"(?s)\n  MaximumConcurrency:.*?Default: (\d+)", template.read_text())[1])

    template = tmp_path / "template.yaml"
    assert default_after_init() == default_after_init() == NEW_CONCURRENCY


def said(day, *arguments):
    return " ".join(tailcar("--database", *arguments, DATABASE_URL=day.url).split())


def tailcar(*arguments, cwd=None, **variables):
    command = [cargo_build.program("tailcar"), *arguments]
    variables = os.environ | variables | {"AWS_EC2_METADATA_DISABLED": "true"}
    return subprocess.run(command, cwd=cwd, env=variables, capture_output=True, text=True, check=False).stdout
