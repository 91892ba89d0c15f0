"""The manual's recipe for long work, a chain of jobs, in real Lambda functions with the shortest timeout."""

import os
import random
import re
import signal
import time
from collections import Counter
from contextlib import closing, suppress

import pytest

from tools.bench.days.day import NEW_CONCURRENCY, Day, python, rust
from tools.stack.paths import PROJECT

TIMEOUT_S = 3
KILLS = int(os.environ.get("N", "100"))
PAGE_ROWS, STEPS_FOR_EACH_KILL = 10, 7
"""A step takes half a second, so these steps outlast an invocation."""
# Makes the transaction of a step last long enough to be killed in.
SLOW_WRITES = """create function public.linger() returns trigger language plpgsql
                     as 'begin perform pg_sleep(0.2); return null; end';
                 create trigger linger after insert on contact execute function linger()"""
CONTACTS = "select count(*), count(distinct email) from contact"
SHORT_WAIT = """select percentile_cont(0.5) within group (order by date_part('epoch', finished_at - created_at))
                  from jobs where job_type = 'call'"""

in_each_language = pytest.mark.parametrize("language", ["rust", "python"])


def release(language, rows, page_rows=PAGE_ROWS, has_chain=True):
    program = rust() if language == "rust" else python(TAILCAR_APP="chain:pipeline" if has_chain else "jobs:pipeline")
    settings = {"LEASE_MARGIN_SECONDS": "1", "IMPORT_ROWS": str(rows), "PAGE_ROWS": str(page_rows)}
    return program.with_settings(settings | ({} if has_chain else {"WITHOUT_CHAIN": "1"}))


@pytest.fixture
def day(server):
    [tables] = re.findall(r"(?ms)^```sql\n(.*?)^```$", (PROJECT / "docs/jobs/recipes.md").read_text())
    with closing(Day(server, timeout_s=TIMEOUT_S, visibility_s=TIMEOUT_S + 2)) as day:
        day.rows(f"set search_path = public; {tables}; {SLOW_WRITES}")
        day.replaces_dead_sandboxes = True
        day.start_schedules()
        yield day


def start(day):
    # On a busy machine, a new sandbox can use up the shortest timeout many times.
    day.enqueue(1, "start-import", {"import_id": 1}, attempts=59)


def progress(day):
    return next(map(tuple, day.rows("select state, rows_done from contact_import")), ("", 0))


def next_reader(day):
    """Waits until a step begins to read its page, and returns the id of its process."""
    earlier, end = Counter(pid for [pid] in day.logged("READS")), time.monotonic() + 600
    while not (new := Counter(pid for [pid] in day.logged("READS")) - earlier):
        assert time.monotonic() < end, f"the chain has stopped. The logs are in {day.folder}"
        time.sleep(0.05)
    return int(next(iter(new)))


def as_operator(day, action, condition):
    [[job_id]] = day.rows(f"select job_id from jobs where job_type = 'import' and {condition}")
    order = {"action": action, "who": "test", "why": "test", "dry_run": False, "job_ids": [job_id]}
    day.invoke(rust("operator", FUNCTION_TIMEOUT_SECONDS="45"), order)


@in_each_language
def test_import_that_outlasts_many_invocations_writes_each_row_once_through_kills_a_deploy_and_a_rollback(day, language):
    rows, chance = KILLS * STEPS_FOR_EACH_KILL * PAGE_ROWS, random.Random(1)

    def run_until(condition):
        """A short job arrives with each look."""
        day.wait_until(lambda: day.enqueue(1, "call", {}) or condition())

    day.start_consumer(release(language, rows), concurrency=NEW_CONCURRENCY)
    start(day)
    for kill in range(KILLS):
        run_until(lambda kill=kill: progress(day)[1] >= kill * (STEPS_FOR_EACH_KILL - 2) * PAGE_ROWS)
        pid = next_reader(day)
        time.sleep(chance.uniform(0, 0.55))
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
        if kill == KILLS // 3:
            day.deploy(release(language, rows, page_rows=7))
        elif kill == KILLS // 2:
            day.deploy(release(language, rows, has_chain=False))
            run_until(lambda: day.count("job_type = 'import' and status = 'RETRY' and unrunnable_count > 0"))
            day.deploy(release(language, rows))
    run_until(lambda: progress(day)[0] != "running")
    day.finish()

    assert (progress(day), day.rows(CONTACTS), day.count("status = 'DEAD'")) == (("done", rows), [[rows, rows]], 0)
    [[steps, interrupted, worked_s]] = day.rows(
        "select count(*), sum(attempt_count - 1), sum(ran_ms) / 1000 from jobs where job_type = 'import'"
    )
    assert interrupted >= KILLS // 2, "too few kills have hit a step"
    print(f"{steps} steps worked for {worked_s} s, and {KILLS} kills interrupted {interrupted}.", end=" ")
    print(f"Short jobs were done after {day.rows(SHORT_WAIT)[0][0]:.2f} s at the median")


@in_each_language
def test_import_fails_resumes_and_stops_and_is_forked_by_neither_a_repeated_start_nor_a_copied_step(day, language):
    day.outage.touch()
    day.start_consumer(release(language, rows=10**6), concurrency=NEW_CONCURRENCY)
    start(day), start(day)
    day.finish()
    assert progress(day) == ("failed", PAGE_ROWS)

    day.outage.unlink()
    as_operator(day, "redrive", "status = 'DEAD'")
    day.wait_until(lambda: progress(day)[1] > 2 * PAGE_ROWS)
    start(day)
    day.enqueue(1, "import", {"import_id": 1, "offset": PAGE_ROWS})
    day.enqueue(1, "import-failed", {"import_id": 1, "offset": PAGE_ROWS})
    day.wait_until(lambda: day.count("finished_at is null") == 1 and progress(day)[1] > 6 * PAGE_ROWS, 120)
    assert progress(day)[0] == "running"

    [[rows]] = day.rows("update contact_import set state = 'cancelled' where id = 1 and state <> 'done' returning rows_done")
    day.finish()
    assert (progress(day), day.rows(CONTACTS)) == (("cancelled", rows), [[rows, rows]])
