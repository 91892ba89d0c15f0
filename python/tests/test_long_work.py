"""The guarantees of results, steps and parts, in real processes of each host that are killed, frozen and shut down."""

import signal
import time
from contextlib import suppress

import psutil
import pytest
import tailcar
from subject import Work, until

IMPORT = tailcar.JobType("import", Work, destination="work", result=str, checkpoint=int)
PARENT = tailcar.JobType("parent", Work, destination="work", result=str)
LEASE = "--lease=3"
PAGES = ["0", "1", "2", "3", "4"]

# The first process that comes to the row named in the job's payload stalls after writing it, until the file `go` exists.
SOURCE = """
import os, pathlib, time, tailcar
from drivers import Work

pipeline, isolation = tailcar.Pipeline(), os.environ.get("ISOLATION")

def write(db, row):
    db.execute("insert into effect (job_id) values (%s)", [row])

@pipeline.transaction(tailcar.JobType("import", Work, destination="work", result=str, checkpoint=int), isolation=isolation)
def write_page(job, db):
    page = job.checkpoint or 0
    write(db, str(page))
    if job.payload.name == str(page) and not os.path.exists("stalled"):
        pathlib.Path("stalled").touch()
        while not os.path.exists("go"):
            time.sleep(0.01)
    return tailcar.Continue(page + 1, progress=(page + 1, 5)) if page < 4 else f"attempt {job.attempt}"

@pipeline.transaction(tailcar.JobType("parent", Work, destination="work", result=str), isolation=isolation)
def summarise(job, db):
    write(db, job.payload.name)
    return f"{job.parts.succeeded} of {job.parts.total}"
"""
WITHOUT_TRANSACTION = """
import pathlib, tailcar
from drivers import Work

pipeline = tailcar.Pipeline()

@pipeline.external(tailcar.JobType("import", Work, destination="work", result=str, checkpoint=int))
async def render(job):
    with open("pages", "a") as file:
        print(job.step, file=file)
    if job.payload.name == str(job.step):
        pathlib.Path("stalled").touch()
        assert await tailcar.stop_signal().wait_async(60)
    return tailcar.Continue(job.step + 1) if job.step < 4 else f"attempt {job.attempt}"
"""
# A page adds two more without end, unless its name is "bad". Its parent reports what it can see of its parts.
CRAWL = """
import tailcar
from drivers import Work

pipeline = tailcar.Pipeline()
page, site = (tailcar.JobType(name, Work, destination="work", result=str) for name in ("page", "parent"))

@pipeline.transaction(page)
def fetch(job, db):
    if job.payload.name == "bad":
        raise tailcar.Permanent("GONE", "the page has moved")
    db.execute("insert into effect (job_id) values (%s)", [job.id])
    tailcar.add_parts(db, job.parent_id, [page.job(Work())] * (0 if job.payload.name else 2))
    return str(job.group)

@pipeline.transaction(site)
def report(job, db):
    return ", ".join(sorted(f"{each.key} {each.state} {each.result}" for each in site.list_parts(db, id=job.id)))
"""
PAGE = tailcar.JobType("page", Work, destination="work", result=str)
HOLDS_ROWS = "select exists (select from pg_locks where relation = 'effect'::regclass and database = %s)"
REDELIVER = "update tailcar_outbox.outbox set sent_at = null where not is_taken"

in_both_hosts = pytest.mark.parametrize("host", ["worker", "lambda"], indirect=True)
at_both_levels = pytest.mark.parametrize("isolation", ["read committed", "repeatable read"])


@pytest.fixture
def stalled(host, tmp_path):
    """Starts the host, and returns its processes once a handler has stalled."""

    def stalled(source=SOURCE, **variables):
        process = host.start(source, LEASE, **variables)
        until((tmp_path / "stalled").exists)
        return [process, *process.children(recursive=True)]

    return stalled


def send(processes, number):
    for process in processes:
        with suppress(psutil.NoSuchProcess):
            process.send_signal(number)


def take_over(outbox, host, **variables):
    """Lets the leases end and SQS deliver its messages again, and runs the jobs in another process."""
    until(lambda: outbox.end_leases() or not outbox.value("select bool_or(lease_until > now()) from tailcar_outbox.outbox"))
    outbox.db.execute(REDELIVER)
    host.run(SOURCE, LEASE, **variables)


def wait_for_stalled_transaction(outbox, tmp_path):
    (tmp_path / "go").touch()
    database = outbox.value("select oid from pg_database where datname = current_database()")
    until(lambda: not outbox.value(HOLDS_ROWS, database))


@in_both_hosts
def test_result_commits_with_its_job_or_not_at_all(outbox, host, stalled):
    IMPORT.enqueue(outbox.db, Work("4"), key="a")

    send(stalled(), signal.SIGKILL)
    assert (IMPORT.status(outbox.db, "a").result, outbox.rows()) == (None, PAGES[:4])

    take_over(outbox, host)
    assert (IMPORT.status(outbox.db, "a").result, outbox.rows()) == ("attempt 2", PAGES)


@in_both_hosts
def test_each_steps_rows_are_written_once_despite_a_kill(outbox, host, stalled):
    IMPORT.enqueue(outbox.db, Work("2"), key="a")

    send(stalled(), signal.SIGKILL)
    assert IMPORT.status(outbox.db, "a").progress == (2, 5)
    take_over(outbox, host)

    assert (IMPORT.status(outbox.db, "a").result, outbox.rows()) == ("attempt 1", PAGES)


@in_both_hosts
@at_both_levels
def test_frozen_step_that_was_taken_over_changes_nothing_when_it_wakes(outbox, host, stalled, tmp_path, isolation):
    IMPORT.enqueue(outbox.db, Work("2"), key="a")
    send(frozen := stalled(ISOLATION=isolation), signal.SIGSTOP)
    take_over(outbox, host, ISOLATION=isolation)
    finished = IMPORT.status(outbox.db, "a")

    send(frozen, signal.SIGCONT)
    wait_for_stalled_transaction(outbox, tmp_path)

    assert (finished.state, finished.steps, finished.progress) == ("succeeded", 4, (5, 5))
    assert (IMPORT.status(outbox.db, "a"), outbox.rows()) == (finished, PAGES)


@in_both_hosts
@at_both_levels
def test_cancellation_keeps_the_running_step_from_committing(outbox, host, stalled, tmp_path, isolation):
    IMPORT.enqueue(outbox.db, Work("2"), key="a")
    stalled(ISOLATION=isolation)

    IMPORT.cancel(outbox.db, "a")
    wait_for_stalled_transaction(outbox, tmp_path)

    status = IMPORT.status(outbox.db, "a")
    assert (status.state, status.progress, outbox.rows()) == ("cancelled", (2, 5), PAGES[:2])


@in_both_hosts
@at_both_levels
def test_parent_runs_once_after_all_its_parts_although_one_freezes(outbox, host, stalled, tmp_path, isolation):
    inner = PARENT.job(Work("inner"), parts=[IMPORT.job(Work("2")), IMPORT.job(Work())])
    PARENT.enqueue(outbox.db, Work("outer"), key="a", parts=[inner, IMPORT.job(Work()), IMPORT.job(Work(), key="cancelled")])
    IMPORT.cancel(outbox.db, "cancelled")
    send(frozen := stalled(ISOLATION=isolation), signal.SIGSTOP)
    outbox.release()
    assert PARENT.state(outbox.db, "a") == "waiting"

    take_over(outbox, host, ISOLATION=isolation, processes=2)
    send(frozen, signal.SIGCONT)
    wait_for_stalled_transaction(outbox, tmp_path)

    rows = outbox.rows()
    assert (sorted(rows), rows[-1]) == ([*sorted(3 * PAGES), "inner", "outer"], "outer")
    assert (PARENT.status(outbox.db, "a").result, rows[: rows.index("inner")].count("4") >= 2) == ("2 of 3", True)


@pytest.mark.parametrize("host", ["worker"], indirect=True)
def test_parts_do_not_conflict_at_repeatable_read(outbox, host):
    PARENT.enqueue(outbox.db, Work("outer"), key="a", parts=[IMPORT.job(Work()) for _ in range(50)])

    host.run(SOURCE, ISOLATION="repeatable read", processes=3)

    # Even a call that is rolled back takes a number from the sequence.
    calls = outbox.value("select last_value from effect_id_seq")
    assert (PARENT.status(outbox.db, "a").result, len(outbox.rows()), calls) == ("50 of 50", 251, 251)


@pytest.mark.parametrize("host", ["worker", "worker with threads"], indirect=True)
def test_step_commits_after_a_shutdown_signal_and_the_next_release_goes_on(outbox, host, stalled, tmp_path):
    IMPORT.enqueue(outbox.db, Work("2"), key="a")
    [worker, *_] = stalled(WITHOUT_TRANSACTION)

    worker.terminate()
    assert (worker.wait(60), IMPORT.status(outbox.db, "a").steps) == (0, 3)
    host.run(WITHOUT_TRANSACTION)

    assert (IMPORT.status(outbox.db, "a").result, (tmp_path / "pages").read_text().split()) == ("attempt 1", PAGES)


@pytest.mark.slow
@in_both_hosts
def test_parent_lists_its_parts_which_have_run_in_its_group_or_their_own(outbox, host):
    parts = [PAGE.job(Work("leaf"), key="a"), PAGE.job(Work("leaf"), key="b", group="own"), PAGE.job(Work("bad"), key="c")]
    PARENT.enqueue(outbox.db, Work(), key="site", group="acme", parts=parts, dead_parts="count")

    host.run(CRAWL)

    assert PARENT.status(outbox.db, "site").result == "a succeeded acme, b succeeded own, c dead None"


@pytest.mark.slow
@in_both_hosts
def test_crawl_whose_parts_keep_adding_parts_is_cancelled_and_writes_no_more_rows(outbox, host):
    PARENT.enqueue(outbox.db, Work(), key="site", parts=[PAGE.job(Work()) for _ in range(20)])
    host.start(CRAWL, processes=2)
    until(lambda: len(outbox.rows()) > 20)

    outbox.db.execute("set statement_timeout = '10 s'")
    assert PARENT.cancel(outbox.db, "site") == "cancelled"
    rows = outbox.rows()
    time.sleep(0.3)

    assert (outbox.rows(), outbox.value("select count(*) from tailcar_outbox.outbox")) == (rows, 0)


@pytest.mark.slow
@in_both_hosts
def test_status_of_the_top_has_the_error_of_a_nested_dead_part(outbox, host):
    PARENT.enqueue(outbox.db, Work(), key="top", parts=[PARENT.job(Work(), parts=[PAGE.job(Work("bad"), key="bad")])])

    host.start(CRAWL)

    until(lambda: PAGE.state(outbox.db, "bad") == "dead")
    status = PARENT.status(outbox.db, "top")
    assert status.state == "waiting" and "is dead of GONE: the page has moved" in status.error


def test_value_of_a_django_task_is_stored_with_its_completion(outbox, tasks):
    tasks.add("plain")

    assert (tasks.run(), outbox.value("select result from tailcar_outbox.job_success")) == (["SUCCEEDED"], "value")
