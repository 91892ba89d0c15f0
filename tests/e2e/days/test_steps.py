"""The manual's import in steps, in real Lambda functions with the shortest timeout."""

import json
import os
import random
import signal
import time
from collections import Counter
from contextlib import closing, suppress

import pytest

from tools.bench.days.day import NEW_CONCURRENCY, Day, python, rust

TIMEOUT_S = 3
KILLS = int(os.environ.get("N", "100"))
PAGE_ROWS, STEPS_FOR_EACH_KILL = 10, 7
"""A step takes half a second, so those for each kill outlast an invocation."""
# Makes the transaction of a step last long enough to be killed in.
SLOW_WRITES = """create function public.linger() returns trigger language plpgsql
                     as 'begin perform pg_sleep(0.2); return null; end';
                 create trigger linger after insert on contact execute function linger()"""
CONTACTS = "select count(*), count(distinct email) from contact"
STATUS = "tailcar_job_status('contacts', 'a.csv')"
SHORT_WAIT = """select percentile_cont(0.5) within group (order by date_part('epoch', finished_at - created_at))
                  from jobs where job_type = 'call'"""

in_each_language = pytest.mark.parametrize("language", ["rust", "python"])


def release(language, rows, page_rows=PAGE_ROWS, has_steps=True):
    program = rust() if language == "rust" else python(TAILCAR_APP="steps:pipeline")
    settings = {"LEASE_MARGIN_SECONDS": "1", "IMPORT_ROWS": str(rows), "PAGE_ROWS": str(page_rows)}
    return program.with_settings(settings | ({} if has_steps else {"WITHOUT_STEPS": "1"}))


@pytest.fixture
def day(server):
    with closing(Day(server, timeout_s=TIMEOUT_S, visibility_s=TIMEOUT_S + 2)) as day:
        day.rows(f"set search_path = public; create table contact (email text); {SLOW_WRITES}")
        day.replaces_dead_sandboxes = True
        day.start_schedules()
        yield day


def start(day, rows):
    # On a busy machine, a new sandbox can use up the shortest timeout many times.
    payload = json.dumps({"name": "a.csv", "rows": rows})
    day.rows(f"select tailcar_enqueue_job('contacts', '{payload}', 'a.csv', 'work', max_attempts => 59)")


def progress(day):
    return tuple(day.rows(f"select state, coalesce(done, 0) from {STATUS}")[0])


def next_reader(day):
    """Waits until a step begins to read its page, and returns the id of its process."""
    earlier, end = Counter(pid for [pid] in day.logged("READS")), time.monotonic() + 600
    while not (new := Counter(pid for [pid] in day.logged("READS")) - earlier):
        assert time.monotonic() < end, f"the import has stopped. The logs are in {day.folder}"
        time.sleep(0.05)
    return int(next(iter(new)))


def redrive(day):
    [[job_id]] = day.rows(f"select id from {STATUS}")
    order = {"action": "redrive", "who": "test", "why": "test", "dry_run": False, "job_ids": [job_id]}
    day.invoke(rust("operator", FUNCTION_TIMEOUT_SECONDS="45"), order)


@in_each_language
def test_import_that_outlasts_many_invocations_writes_each_row_once_through_kills_a_deploy_and_a_rollback(day, language):
    rows, chance = KILLS * STEPS_FOR_EACH_KILL * PAGE_ROWS, random.Random(1)

    def run_until(condition):
        """A short job arrives with each look."""
        day.wait_until(lambda: day.enqueue(1, "call", {}) or condition(), 900)

    day.start_consumer(release(language, rows), concurrency=NEW_CONCURRENCY)
    start(day, rows)
    for kill in range(KILLS):
        run_until(lambda kill=kill: progress(day)[1] >= kill * (STEPS_FOR_EACH_KILL - 2) * PAGE_ROWS)
        pid = next_reader(day)
        time.sleep(chance.uniform(0, 0.55))
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
        if kill == KILLS // 3:
            day.deploy(release(language, rows, page_rows=7))
        elif kill == KILLS // 2:
            day.deploy(release(language, rows, has_steps=False))
            run_until(lambda: day.count("job_type = 'contacts' and (unrunnable_count > 0 or finished_at is not null)"))
            assert progress(day)[0] != "succeeded", "a release without steps has completed the import"
            day.deploy(release(language, rows))
    run_until(lambda: day.count("job_type = 'contacts' and finished_at is not null"))
    day.finish()

    assert (progress(day), day.rows(CONTACTS), day.count("status = 'DEAD'")) == (("succeeded", rows), [[rows, rows]], 0)
    [[result, steps]] = day.rows(f"select result, steps from {STATUS}")
    interrupted = len(day.logged("READS")) - steps - 1
    assert (result, steps / 2 >= KILLS * TIMEOUT_S) == (rows, True)
    assert interrupted >= KILLS // 2, "too few kills have hit a step"
    print(f"{steps} steps worked for {steps / 2} s, and {KILLS} kills interrupted {interrupted}.", end=" ")
    print(f"Short jobs were done after {day.rows(SHORT_WAIT)[0][0]:.2f} s at the median")


@in_each_language
def test_import_dies_resumes_at_its_checkpoint_and_stops_when_it_is_cancelled(day, language):
    day.outage.touch()
    day.start_consumer(release(language, rows := 10**6), concurrency=NEW_CONCURRENCY)
    start(day, rows)
    day.finish()
    assert progress(day) == ("dead", PAGE_ROWS)

    day.outage.unlink()
    redrive(day)
    day.wait_until(lambda: progress(day)[1] > 6 * PAGE_ROWS, 120)
    day.rows("select tailcar_cancel_job('contacts', 'a.csv')")
    _, written = progress(day)
    day.finish()

    assert (progress(day), day.rows(CONTACTS)) == (("cancelled", written), [[written, written]])
