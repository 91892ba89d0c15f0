"""A job whose transaction PostgreSQL keeps ending for being idle dies, so that its slow call is not repeated for a day."""

from contextlib import suppress
from datetime import timedelta

import pytest
import tailcar
from subject import WORK, until
from tailcar._running.deadline import Deadline

pytestmark = pytest.mark.slow
IDLE = "select count(*) from pg_stat_activity where state = 'idle in transaction' and datname = current_database()"


@pytest.fixture
def attempts(outbox, driver, monkeypatch):
    """Runs one attempt for each function, which gets a function that runs SQL. Returns the job after each."""
    monkeypatch.setattr(Deadline, "idle_max", lambda *_: timedelta(seconds=1))

    def run(*bodies):
        pipeline, left = driver.pipeline(), iter(bodies)
        pipeline.transaction(WORK)(lambda job, db: next(left)(lambda sql: driver.execute(db, sql)))
        jobs = [outbox.run(pipeline)]
        for _ in bodies[1:]:
            jobs.append(outbox.retry(pipeline, jobs[-1]))
        return jobs

    return run


@pytest.fixture
def slow_call(outbox):
    return lambda: until(lambda: outbox.value(IDLE) == 0)


def test_job_dies_at_its_third_abort_wherever_its_handler_notices(attempts, slow_call):
    def swallows(execute):
        slow_call()
        with suppress(Exception):
            execute("select 1")

    jobs = attempts(lambda _: slow_call(), lambda execute: [slow_call(), execute("select 1")], swallows)

    assert [(job.dead_reason, job.attempt_count) for job in jobs] == [(None, 1), (None, 2), ("IDLE_TRANSACTION", 3)]
    assert all("a longer `timeout`" in job.last_error for job in jobs)


def test_error_of_the_slow_call_itself_is_retried_as_usual_and_starts_the_count_again(attempts, slow_call):
    def is_slow(_):
        slow_call()

    *_, failed, _, last = attempts(is_slow, is_slow, lambda _: [slow_call(), 1 / 0], is_slow, is_slow)

    assert (last.status, last.attempt_count, "`timeout`" in failed.last_error) == ("RETRY", 5, False)


def test_handler_that_gives_up_after_the_abort_is_not_retried(attempts, slow_call):
    def gives_up(execute):
        try:
            slow_call()
            execute("select 1")
        except Exception as error:
            raise tailcar.Permanent("CHARGED") from error

    assert attempts(gives_up)[0].dead_reason == "CHARGED"


def test_job_that_was_busy_for_long_loses_no_attempt_with_its_connection(attempts):
    [job] = attempts(lambda execute: [execute("select pg_sleep(1.2)"), execute("select pg_terminate_backend(pg_backend_pid())")])

    assert (job.attempt_count, job.last_ending) == (0, "connection")
