"""What only `tailcar worker --threads` has to get right: jobs share a process, and none harms its neighbours."""

import json
from collections.abc import Callable
from pathlib import Path

import psutil
import pytest
import tailcar
from subject import SUCCEEDED, Outbox, has_ended, until
from task_hosts import Tasks
from unruly import AWAITS, CALLS, TIMED_AWAITS, TIMED_CALLS, WRITES, Code
from worker_site import PRELOAD, Site

pytestmark = pytest.mark.slow
Start = Callable[..., psutil.Popen]

THREADS = "--threads=8"
ONCE = tailcar.JobType(CALLS.name, Code, destination="work", max_attempts=1)
ONLY_THIS_HOOK = """
import contextvars, logging, unruly
unruly.hooked, unruly.log, pipeline._hook = contextvars.ContextVar("hooked"), logging.getLogger("shop"), None

@pipeline.around
@contextmanager
def own_hook(job):
    unruly.hooked.set(job.id)
    yield
"""
# Each task holds a transaction until all four have begun theirs. Had two of them one connection, they would never meet.
MEETS = """
import time
with django.db.transaction.atomic():
    write(sql("select pg_backend_pid() from nextval('arrived')"))
    while sql("select last_value from arrived") < 4:
        time.sleep(0.02)
"""


@pytest.fixture
def site(outbox: Outbox, start: Start, tmp_path: Path) -> Site:
    return Site(outbox, start, tmp_path, PRELOAD)


def add_neighbours(site: Site, gate: str = "gate") -> list[str]:
    return [site.add(f"wait_at({gate!r})", CALLS), site.add(f"await await_at({gate!r})", AWAITS)]


def test_each_process_runs_as_many_jobs_as_it_has_threads_without_a_connection(site: Site, outbox: Outbox) -> None:
    jobs = [job_id for _ in range(5) for job_id in add_neighbours(site)]

    site.start("--threads=4", processes=2)

    processes = site.noted("gate", 8)
    assert sorted(map(processes.count, set(processes))) == [4, 4]
    assert [psutil.Process(each).net_connections() for each in set(processes)] == [[], []]
    assert outbox.value("select count(*) from tailcar_outbox.jobs where status = 'PENDING'") == 2
    until(lambda: (site.folder / "gate").unlink(missing_ok=True) or outbox.value(SUCCEEDED) == len(jobs))


@pytest.mark.parametrize("log_format", ["text", "json"])
def test_each_job_keeps_its_own_hook_and_log_lines(site: Site, log_format: str) -> None:
    check = "assert hooked.get() == job.id; log.info('of %s.', job.id)"
    waits = {CALLS: "wait_at('gate')", AWAITS: "await await_at('gate')"}
    jobs = [site.add(f"{wait}; {check}", kind) for kind, wait in [*waits.items()] * 2]
    site.start(THREADS, f"--log-format={log_format}", module=ONLY_THIS_HOOK)
    site.noted("gate", 4)

    (site.folder / "gate").unlink()

    assert [site.succeeded(job_id) for job_id in jobs] == [(1, 0)] * 4
    for job_id in jobs:
        [line] = [line for line in site.log().splitlines() if f"of {job_id}." in line]
        assert json.loads(line)["job.id"] == job_id if log_format == "json" else line.endswith(f"job.id={job_id}")


@pytest.mark.parametrize("tasks", ["worker"], indirect=True)
def test_each_django_task_has_its_own_connection(tasks: Tasks, outbox: Outbox) -> None:
    outbox.db.execute("create sequence arrived")
    for name in ("plain", "awaited") * 2:
        tasks.add(name, MEETS)

    assert tasks.run("--processes=1", THREADS, *PRELOAD) == ["SUCCEEDED"] * 4
    assert len(set(tasks.rows())) == 4


def test_no_exception_or_exit_of_a_job_costs_a_neighbour_anything(site: Site) -> None:
    neighbours = add_neighbours(site)
    site.start(THREADS)
    [process, _] = site.noted("gate", 2)
    in_task = "async def leave(): raise SystemExit(3)\nawait asyncio.gather(leave(), asyncio.sleep(600))"
    leaves_task = (
        "async def left():\n try: await asyncio.sleep(600)\n finally: note('cancelled')\n"
        "task = asyncio.create_task(left()); await asyncio.sleep(0); 1 / 0"
    )
    raised = ("SystemExit", "KeyboardInterrupt", "TimeoutError", "asyncio.CancelledError")
    failing = [site.add(f"raise {error}", kind) for error in raised for kind in (CALLS, AWAITS)]
    failing += [site.add(source, AWAITS) for source in (in_task, leaves_task)]
    harmless = [site.add("asyncio.get_running_loop().stop()", AWAITS), site.add("os.fork() and os.wait()", CALLS)]

    assert [site.succeeded(job_id)[0] for job_id in failing + harmless] == [2] * 10 + [1] * 2
    (site.folder / "gate").unlink()
    assert [site.succeeded(job_id) for job_id in neighbours] == [(1, 0)] * 2 and site.noted("cancelled") == [process]


def test_crash_costs_each_job_of_its_process_one_attempt_also_if_another_worker_runs_them_next(site: Site, outbox: Outbox) -> None:
    # From its second attempt on, the culprit crashes at once, and the others last until it is dead.
    module = """
@pipeline.external(tailcar.JobType("crashes", Code, destination="work"))
def crash(job):
    wait_at("crash") if job.attempt == 1 else note("crashed again")
    os._exit(1)
@pipeline.external(tailcar.JobType("lasts", Code, destination="work"))
def last(job):
    wait_at(f"attempt {job.attempt}")
"""
    culprit = site.add("", tailcar.JobType("crashes", Code, destination="work", max_attempts=2))
    neighbours = [site.add("", tailcar.JobType("lasts", Code, destination="work")) for _ in range(2)]
    only_attempt = site.add("wait_at('once')", ONCE)
    first = site.start(THREADS, module=module)
    assert len({*site.noted("crash"), *site.noted("attempt 1", 2), *site.noted("once")}) == 1
    first.terminate()
    until(lambda: "stops after its running jobs" in site.log())

    (site.folder / "crash").unlink()
    site.start(THREADS, module=module, processes=3)

    until(lambda: outbox.job(culprit).finished_at)
    until(lambda: (site.folder / "attempt 2").unlink(missing_ok=True) or outbox.value(SUCCEEDED) == 2)
    assert [site.succeeded(job_id) for job_id in neighbours] == [(2, 0)] * 2
    assert (outbox.job(only_attempt).dead_reason, len(site.noted("once"))) == ("ATTEMPTS_EXHAUSTED", 1)


def test_jobs_of_a_crashed_process_run_again_together_and_hold_up_no_other(site: Site, outbox: Outbox) -> None:
    lasts = tailcar.JobType("lasts", Code, destination="work")
    module = "pipeline.external(tailcar.JobType('lasts', Code, destination='work'))(lambda job: wait_at(f'attempt {job.attempt}'))"
    jobs = [site.add("", lasts) for _ in range(6)]
    site.start(THREADS, module=module)

    psutil.Process(site.noted("attempt 1", 6)[0]).kill()

    quarantines = set(site.noted("attempt 2", 6))
    assert [site.succeeded(site.add("note('new')", kind))[0] for kind in (CALLS, WRITES)] == [1, 1]
    assert len(quarantines) == 2 and quarantines.isdisjoint(site.noted("new"))
    psutil.Process(quarantines.pop()).kill()
    site.noted("attempt 2", 9)
    (site.folder / "attempt 2").unlink()
    assert [site.succeeded(job_id) for job_id in jobs] == [(2, 0)] * 6


def test_free_threads_get_work_however_many_processes_are_stuck_and_one_that_recovers_is_used_again(site: Site) -> None:
    def process_of_next_job() -> int:
        assert site.succeeded(site.add("note('next')", CALLS)) == (1, 0)
        return site.noted("next")[-1]

    worker, overruns = site.start(THREADS), []
    for number in (1, 2):
        site.add("wait_at('long')", CALLS)
        overruns.append(site.add(f"wait_at('overrun {number}')", TIMED_CALLS))
        until(lambda number=number: site.log().count("a job did not stop") == number)
        until(lambda: process_of_next_job() != site.noted("long")[0])
    first, second = site.noted("long", 2)
    assert (process_of_next_job(), len(site.processes(worker))) == (second, 2)

    (site.folder / "overrun 1").unlink()

    assert site.succeeded(overruns[0]) == (1, 0)
    until(lambda: process_of_next_job() == first)


def test_job_that_ignores_its_timeout_keeps_its_claim_and_its_place_until_its_neighbours_have_ended(
    site: Site, outbox: Outbox
) -> None:
    neighbours = [site.add("wait_at('gate')", CALLS, group="a"), site.add("await await_at('gate')", AWAITS, group="b")]
    site.start(THREADS, "--lease=2", module="pipeline.limit('work', in_order=True)")
    process = psutil.Process(site.noted("gate", 2)[0])
    hanging = [
        site.add("time.sleep(600)", TIMED_CALLS, group="acme"),
        site.add("await asyncio.to_thread(time.sleep, 600)", TIMED_AWAITS, group="bolt"),
    ]
    following = site.add("note('following')", CALLS, group="acme")

    until(lambda: site.log().count("a job did not stop") == 2)
    until(lambda: site.succeeded(site.add("note('later')", CALLS)) and site.noted("later")[-1] != process.pid)
    assert [outbox.job(job_id).status for job_id in (*hanging, following)] == ["CLAIMED", "CLAIMED", "PENDING"]

    (site.folder / "gate").unlink()
    assert [site.succeeded(job_id)[0] for job_id in (*neighbours, *hanging, following)] == [1, 1, 2, 2, 1]
    assert has_ended(process) and "did not stop at its type's timeout" in site.errors(hanging[0])
    assert outbox.job(hanging[0]).finished_at < outbox.job(following).finished_at


@pytest.mark.parametrize(
    ("blocks", "kind"), [("sum(range(10**15))", TIMED_CALLS), ("time.sleep(600)", TIMED_AWAITS)], ids=["interpreter", "loop"]
)
def test_job_that_blocks_its_process_for_good_costs_only_itself_an_attempt(
    site: Site, outbox: Outbox, blocks: str, kind: tailcar.JobType[Code]
) -> None:
    first_run = "if not Path('ran').exists(): note('ran'); await asyncio.sleep(600)"
    neighbour = site.add(first_run, AWAITS)
    site.start(THREADS, "--lease=2")
    site.noted("ran")

    # In quarantine it obeys its timeout, so that the test need not wait for its process to be killed again.
    obeys = "await asyncio.sleep(600)" if kind is TIMED_AWAITS else "tailcar.stop_signal().wait(); 1 / 0"
    culprit = site.add(f"if Path('blocked').exists(): {obeys}\nnote('blocked'); {blocks}", kind)

    assert [site.succeeded(job_id) for job_id in (neighbour, culprit)] == [(1, 0), (2, 0)]


def test_job_that_blocks_the_event_loop_for_a_while_costs_its_neighbours_no_lease(site: Site) -> None:
    neighbours = add_neighbours(site)
    site.start(THREADS, "--lease=2")
    site.noted("gate", 2)

    assert site.succeeded(site.add("time.sleep(5)", AWAITS)) == (1, 0)

    assert len(site.noted("gate")) == 2
    (site.folder / "gate").unlink()
    assert [site.succeeded(job_id) for job_id in neighbours] == [(1, 0)] * 2


def test_timeout_while_the_event_loop_is_blocked_costs_no_attempt(site: Site) -> None:
    blocked_by_another = "asyncio.get_running_loop().call_soon(time.sleep, 4.5); await asyncio.sleep(600)"
    job_id = site.add(f"if not Path('ran').exists(): note('ran'); {blocked_by_another}", TIMED_AWAITS)

    site.start(THREADS)

    assert site.succeeded(job_id) == (1, 0)


def test_long_job_holds_up_no_other_while_its_process_nears_max_jobs(site: Site) -> None:
    site.add("wait_at('gate')", CALLS)
    site.start(THREADS, "--max-jobs=12", destinations="work,other")
    site.noted("gate")

    for _ in range(14):
        assert site.succeeded(site.add("", CALLS)) == (1, 0)


def test_third_process_waits_for_one_of_two_worn_out_ones_and_the_health_check_says_so(site: Site) -> None:
    site.start(THREADS, "--max-jobs=1", "--listen=127.0.0.1:0")
    for gate in ("first", "second"):
        site.add(f"wait_at('{gate}')", CALLS)
        site.noted(gate)
    late = site.add("", CALLS)

    until(lambda: "cannot replace a worker process yet" in site.get("/pipeline/health")[1])

    assert (site.get("/pipeline/health")[0], site.outbox.job(late).status) == (503, "PENDING")
    (site.folder / "first").unlink()
    assert (site.succeeded(late), site.get("/pipeline/health")[0]) == ((1, 0), 200)


def test_hook_of_a_job_that_ends_during_a_shutdown_runs_to_its_end(site: Site) -> None:
    site.add("wait_at('gate'); 1 / 0", CALLS, in_hook="time.sleep(0.5); note('reported')")
    worker = site.start(THREADS)
    site.noted("gate")
    worker.terminate()
    until(lambda: "stops after its running jobs" in site.log())

    (site.folder / "gate").unlink()

    assert worker.wait(60) == 0 and (site.folder / "reported").exists()


def test_job_that_stops_at_its_timeout_or_cancellation_leaves_its_process_in_use(site: Site, outbox: Outbox) -> None:
    obeys = "note('{0}'); tailcar.stop_signal().wait(); note('{0}'); raise RuntimeError('stopped')"
    cleans_up = "note('{0}')\ntry: await asyncio.sleep(600)\nfinally: await asyncio.sleep(0.01); note('{0}')"
    timed = [site.add(obeys.format("timed"), TIMED_CALLS), site.add(cleans_up.format("timed"), TIMED_AWAITS)]
    for source, kind in ((obeys, CALLS), (cleans_up, AWAITS)):
        site.add(source.format("cancelled"), kind, key="k")
    site.start(THREADS)
    site.noted("cancelled", 2)

    assert [kind.cancel(outbox.db, "k") for kind in (CALLS, AWAITS)] == ["cancelled"] * 2

    assert [site.succeeded(job_id) for job_id in timed] == [(2, 0)] * 2
    assert all("stopped at its type's timeout of 2 s" in site.errors(job_id) for job_id in timed)
    site.succeeded(site.add("note('later')", CALLS))
    assert len({*site.noted("timed", 4), *site.noted("cancelled", 4), *site.noted("later")}) == 1


def test_transactions_and_other_jobs_never_wait_for_each_other(site: Site, outbox: Outbox) -> None:
    add_neighbours(site)
    site.start("--threads=3", "--lease=3")
    site.noted("gate", 2)
    assert site.succeeded(site.add("note('transaction')")) == (1, 1)
    assert site.noted("transaction")[0] not in site.noted("gate")

    # One holds the only solo process, and more wait for it than the worker has room for. None of those is claimed.
    transactions = [site.add("wait_at('held')")]
    site.noted("held")
    transactions += [site.add("", tailcar.JobType(WRITES.name, Code, destination="work", max_attempts=each)) for each in (1, 9) * 2]

    assert site.succeeded(site.add("", CALLS)) == (1, 0)
    assert [outbox.job(job_id).status for job_id in transactions[1:]] == ["PENDING"] * 4
    (site.folder / "held").unlink()
    assert [site.succeeded(job_id) for job_id in transactions] == [(1, 1)] * 5


@pytest.mark.parametrize(("limit", "source"), [("--max-jobs=3", ""), ("--max-megabytes=150", "b'x' * (160 << 20)")])
def test_worn_out_process_finishes_its_jobs_beside_its_successor(site: Site, limit: str, source: str) -> None:
    neighbours = add_neighbours(site)
    site.start(THREADS, limit)
    process = psutil.Process(site.noted("gate", 2)[0])

    site.succeeded(site.add(f"atexit.register(note, 'exited'); {source}", CALLS))
    until(lambda: "a process is replaced" in site.log())

    assert site.succeeded(site.add("note('later')", CALLS)) == (1, 0) and site.noted("later") != [process.pid]
    (site.folder / "gate").unlink()
    assert [site.succeeded(job_id) for job_id in neighbours] == [(1, 0)] * 2 and site.noted("exited") == [process.pid]


def test_concurrency_and_limits_count_jobs_and_not_processes(site: Site, outbox: Outbox) -> None:
    for group in ("acme", "acme", "acme", "a", "b", "c"):
        site.add("wait_at('gate')", CALLS, group=group)

    site.start(THREADS, "--concurrency=work=5", module="pipeline.limit('work', concurrency=2)")

    site.noted("gate", 5)
    late = site.add("", CALLS, group="late")
    waiting = "select array(select job_id from tailcar_outbox.jobs where status = 'PENDING' and group_name <> 'acme')"
    assert outbox.value("select count(*) from tailcar_outbox.jobs where status = 'CLAIMED' and group_name = 'acme'") == 2
    assert outbox.value(waiting) == [late]


def test_shutdown_lets_jobs_finish_and_releases_the_rest_without_an_attempt(site: Site, outbox: Outbox) -> None:
    jobs = [*add_neighbours(site, "short"), *add_neighbours(site, "long")]
    worker = site.start(THREADS, "--grace=3")
    process = psutil.Process(site.noted("short", 2)[0])
    site.noted("long", 2)

    worker.terminate()
    until(lambda: "stops after its running jobs" in site.log())
    (site.folder / "short").unlink()

    assert worker.wait(60) == 0 and has_ended(process)
    assert [(job.status, job.attempt_count) for job in map(outbox.job, jobs)] == [("SUCCEEDED", 1)] * 2 + [("RETRY", 0)] * 2
