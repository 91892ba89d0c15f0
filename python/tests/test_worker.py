"""`tailcar worker`: the worker in Rust, and its handlers in a pool of Python processes."""

import os
import random
import socket
import time
from contextlib import suppress
from datetime import timedelta
from itertools import pairwise

import psutil
import psycopg
import pytest
import tailcar
from subject import DRIVERS, SUCCEEDED, WORK, Work, has_ended, until
from unruly import CALLS, ISOLATED, OTHER, TIMED, WRITES, Code
from worker_site import PRELOAD, Site

pytestmark = pytest.mark.slow

# It holds the interpreter's lock, and no signal ends it.
HANG_IN_C = "sum(range(10**15))"
SPAWN = "import subprocess; subprocess.Popen(['sleep', '600'])"
also_preloaded = pytest.mark.parametrize("site", [[], ["--preload"]], ids=["spawned", "preloaded"], indirect=True)


@pytest.fixture
def site(request, outbox, start, tmp_path):
    return Site(outbox, start, tmp_path, getattr(request, "param", PRELOAD))


@also_preloaded
def test_process_that_ends_badly_costs_only_its_own_job_an_attempt_and_the_error_says_how(site):
    neighbour = site.add("wait_at('gate')")
    site.start(processes=3)
    site.noted("gate")
    endings = {
        site.add(HANG_IN_C, TIMED): "killed because it did not stop at its type's timeout of 1s",
        site.add("import ctypes, resource; resource.setrlimit(resource.RLIMIT_CORE, (0, 0)); ctypes.string_at(0)"): "SIGSEGV",
        site.add("os.kill(os.getpid(), 9)"): "(SIGKILL), possibly because it ran out of memory",
        site.add("os._exit(0) if os.fork() else time.sleep(600)"): "its process ended with exit status: 0",
        site.add("os.closerange(3, 100); time.sleep(600)"): "closed its connection",
        site.add("bytes(2**60)"): "MemoryError",
        site.add("raise KeyboardInterrupt"): "KeyboardInterrupt",
    }

    for job_id, words in endings.items():
        assert site.succeeded(job_id) == (2, 1)
        assert words in site.errors(job_id)
    (site.folder / "gate").unlink()
    assert site.succeeded(neighbour) == (1, 1)


def test_what_a_handler_prints_or_reads_is_no_part_of_the_protocol(site):
    noise = """print('{"done": {}}'); os.write(1, b'\\xff' * 200_000); os.system('cat; echo from a shell'); os.close(0); 1 / 0"""
    job_id = site.add(noise)

    worker = site.start(module="print('ready')")

    assert site.succeeded(job_id) == (2, 1)
    assert "ZeroDivisionError" in site.errors(job_id) and "from a shell" in site.log()
    assert [each for each in worker.net_connections() if each.status == psutil.CONN_LISTEN] == []


def test_handler_gets_its_job_as_in_lambda(site, monkeypatch):
    monkeypatch.setattr(tailcar._enqueuing.trace._source, "header", lambda: "00-trace")
    fields = "job.job_type, job.key, job.group, job.trace_header, job.deferrals, job.enqueued_at.year > 2000"
    job_id = site.add(f"assert ({fields}) == ('calls', 'ключ', 'acme', '00-trace', 0, True)", CALLS, key="ключ", group="acme")

    site.start()

    assert site.succeeded(job_id) == (1, 0)


def test_job_outlasts_its_lease_while_it_holds_the_interpreter_and_at_any_isolation(site):
    jobs = [site.add("note('runs'); import ctypes; ctypes.PyDLL(None).sleep(5)", each) for each in (WRITES, ISOLATED)]

    site.start("--lease=2", processes=3)

    assert [site.succeeded(job_id) for job_id in jobs] == [(1, 1)] * 2
    assert len(site.noted("runs")) == 2


def test_isolated_job_runs_once_although_it_was_locked_when_its_transaction_was_to_begin(site, outbox):
    module = """
pipeline = tailcar.Pipeline()
pipeline.transaction(ISOLATED, isolation="serializable")(work)

@pipeline.around
@contextmanager
def wait_before_the_transaction(job):
    if not Path("runs").exists():
        wait_at("gate")
    yield
"""
    job_id = site.add("note('runs'); time.sleep(3)", ISOLATED)
    site.start("--lease=4", module=module)
    site.noted("gate")
    waits = "select from pg_stat_activity where wait_event_type = 'Lock' and datname = current_database()"

    with psycopg.connect(outbox.url) as holder:
        holder.execute("select from tailcar_outbox.outbox for no key update")
        (site.folder / "gate").unlink()
        until(lambda: outbox.db.execute(waits).rowcount or (site.folder / "runs").exists())

    assert site.succeeded(job_id) == (1, 1)
    assert len(site.noted("runs")) == 1


@pytest.mark.parametrize(("name", "chosen_by"), [*((name, "database") for name in DRIVERS), ("django", "options")])
def test_only_attempt_outlasts_its_lease_at_an_isolation_that_its_handler_does_not_name(site, outbox, name, chosen_by):
    module = "from app import pipeline\n"
    if chosen_by == "database":
        outbox.db.execute(f"alter database {outbox.db.info.dbname} set default_transaction_isolation = 'repeatable read'")
    else:
        module += "from django.db import connection; connection.settings_dict['OPTIONS']['isolation_level'] = 3"
    job_id = tailcar.JobType(WORK.name, Work, max_attempts=1).enqueue(outbox.db, Work()).id

    site.start("--lease=2", module=module, DRIVER=name, PAUSE="3")

    assert site.succeeded(job_id) == (1, 1)


@pytest.mark.parametrize("lock", ["select from tailcar_outbox.outbox for update", "lock tailcar_outbox.outbox"])
def test_only_attempt_waits_for_a_lock_on_its_job_and_then_commits(site, outbox, lock):
    job_id = tailcar.JobType(WRITES.name, Code, destination="work", max_attempts=1).enqueue(outbox.db, Code("wait_at('gate')")).id
    site.start()
    site.noted("gate")
    has_waited = """select from pg_stat_activity
                     where query like '%tailcar_finish%' and pid <> pg_backend_pid() and state = 'active'
                       and datname = current_database() and query_start < now() - interval '500 ms'"""

    with psycopg.connect(outbox.url) as holder:
        holder.execute(lock)
        (site.folder / "gate").unlink()
        until(lambda: outbox.db.execute(has_waited).rowcount)

    assert site.succeeded(job_id) == (1, 1)


def test_lease_is_extended_at_read_committed_where_no_other_write_can_fail_that(site, outbox):
    outbox.db.execute(f"""
        alter database {outbox.db.info.dbname} set default_transaction_isolation = 'serializable';
        create table public.extension (isolation text default current_setting('transaction_isolation'));
        create function public.note() returns trigger language plpgsql
            as 'begin insert into public.extension default values; return null; end';
        create trigger note after update on tailcar_outbox.outbox
            for each row when (new.lease_until > old.lease_until) execute function public.note()""")
    job_id = site.add()

    site.start()

    assert site.succeeded(job_id) == (1, 1)
    assert outbox.value("select array_agg(isolation) from public.extension") == ["read committed"]


@pytest.mark.parametrize("why", ["timeout", "cancelled"])
def test_stopped_handler_cleans_up_and_its_programs_end_with_its_process(site, outbox, why):
    job_id = site.add(f"{SPAWN}\ntry: wait_at('gate')\nfinally: note('finally')", TIMED if why == "timeout" else WRITES, key="k")
    site.start()
    family = site.family("gate")

    if why == "cancelled":
        WRITES.cancel(outbox.db, "k")

    assert site.succeeded(site.add()) == (1, 1)
    assert site.noted("finally") and [has_ended(each) for each in family] == [True, True]
    assert site.succeeded(job_id) == (2, 1) if why == "timeout" else outbox.job(job_id).effects == 0


@also_preloaded
def test_sigterm_for_all_processes_lets_jobs_finish_and_releases_the_rest_without_an_attempt(site, outbox):
    jobs = [
        site.add("wait_at('short')"),
        site.add("wait_at('long')"),
        site.add("note('stuck'); import signal; os.kill(os.getpid(), signal.SIGSTOP)"),
    ]
    worker = site.start("--grace=2", processes=3)
    children = [site.family(name)[0] for name in ("short", "long", "stuck")]
    jobs.append(site.add())

    for process in (worker, *worker.children(recursive=True), worker):
        process.terminate()
    until(lambda: "stops after its running jobs" in site.log())
    (site.folder / "short").unlink()

    assert worker.wait(60) == 0 and all(map(has_ended, children))
    ends = [(job.status, job.attempt_count, job.effects) for job in map(outbox.job, jobs)]
    assert ends == [("SUCCEEDED", 1, 1), ("RETRY", 0, 0), ("RETRY", 0, 0), ("PENDING", 0, 0)]


@also_preloaded
def test_no_process_and_no_statement_outlives_a_killed_worker(site, outbox):
    jobs = [site.add(f"{SPAWN}; note('in C'); {HANG_IN_C}"), site.add("db.execute('select pg_sleep(600)')")]
    sleeping = """select count(*) from pg_stat_activity
                   where datname = current_database() and wait_event = 'PgSleep' and query !~ 'await_work'"""
    worker = site.start("--lease=2", processes=2)
    until(lambda: site.noted("in C") and outbox.value(sleeping))
    family = worker.children(recursive=True)

    worker.kill()

    until(lambda: all(map(has_ended, family)) and not outbox.value(sleeping))
    site.start("--lease=2")
    assert (len(family), [site.succeeded(job_id) for job_id in jobs]) == (3 + len(site.preload), [(2, 1)] * 2)


@also_preloaded
def test_process_is_replaced_after_its_jobs_or_megabytes_and_exits_in_order(site):
    site.start("--max-jobs=2", "--max-megabytes=150")

    for source in ("", "", "b'x' * (160 << 20)", ""):
        assert site.succeeded(site.add(f"note('ran'); atexit.register(note, 'exited'); {source}")) == (1, 1)

    first, second, large, last = site.noted("ran")
    assert first == second != large != last
    assert site.noted("exited") == [first, second, large]


def test_hook_that_kills_its_process_comes_too_late_for_its_job(site):
    jobs = [site.add("", each, in_hook="os._exit(1)") for each in (CALLS, WRITES)]

    site.start()

    assert [site.succeeded(job_id) for job_id in jobs] == [(1, 0), (1, 1)]


def test_stuck_destination_stops_no_other_and_nothing_is_claimed_without_a_process(site, outbox):
    for _ in range(10):
        site.add("wait_at('gate')")
    site.start(processes=2, destinations="work,other")
    site.noted("gate", 2)

    assert [site.succeeded(site.add("", OTHER)) for _ in range(3)] == [(1, 1)] * 3
    assert outbox.value("select count(*) from tailcar_outbox.jobs where destination = 'work' and status <> 'PENDING'") == 2


@pytest.mark.parametrize(("processes", "threads"), [(2, 1), (1, 2)])
def test_one_hung_job_does_not_stop_its_destination(site, processes, threads):
    site.add("wait_at('gate')", CALLS)
    site.start(f"--threads={threads}", processes=processes, destinations="work,other")
    site.noted("gate")

    assert [site.succeeded(site.add("", CALLS)) for _ in range(3)] == [(1, 0)] * 3


def test_one_process_alternates_among_destinations(site, outbox):
    for job_type in [WRITES] * 20 + [OTHER] * 20:
        site.add("", job_type)

    site.start(destinations="work,other")

    until(lambda: outbox.value(SUCCEEDED) == 40)
    first = outbox.value("select array(select destination from effect join tailcar_outbox.job using (job_id) order by id limit 20)")
    assert 8 <= first.count("other") <= 12


def test_only_attempt_survives_a_connection_or_a_process_that_was_lost_while_idle(site, outbox):
    once = tailcar.JobType("writes", Code, destination="work", max_attempts=1)
    worker = site.start()
    site.succeeded(site.add())

    for fault in (outbox.disconnect_others, site.processes(worker)[0].kill):
        fault()
        assert site.succeeded(site.add("", once)) == (1, 1)


def test_only_attempt_does_not_start_again_after_its_process_was_killed(site, outbox):
    job_id = site.add("note('runs'); os.kill(os.getpid(), 9)", tailcar.JobType("calls", Code, destination="work", max_attempts=1))

    site.start()

    until(lambda: outbox.job(job_id).finished_at)
    assert (outbox.job(job_id).dead_reason, len(site.noted("runs"))) == ("ATTEMPTS_EXHAUSTED", 1)


def test_call_that_ends_while_the_database_is_unavailable_is_not_repeated(site, outbox):
    job_id = site.add("note('runs'); wait_at('gate'); note('ended')", CALLS)
    site.start()
    site.noted("gate")
    allow = f"alter database {outbox.db.info.dbname} allow_connections"

    with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as server:
        server.execute(f"{allow} false")
        outbox.disconnect_others()
        (site.folder / "gate").unlink()
        site.noted("ended")
        refusals = site.log().count("not currently accepting")
        until(lambda: site.log().count("not currently accepting") > refusals)
        server.execute(f"{allow} true")

    assert (site.succeeded(job_id), len(site.noted("runs"))) == ((1, 0), 1)


def test_large_write_waits_for_a_server_that_reads_nothing_for_longer_than_lambda_allows(site, outbox):
    outbox.db.execute("""create table bulk (line text);
        create function slow() returns trigger language plpgsql as 'begin perform pg_sleep(7); return null; end';
        create trigger slow before insert on bulk execute function slow()""")
    job_id = site.add("note('runs')\nwith db.cursor().copy('copy bulk from stdin') as to: to.write(('x' * 9999 + '\\n') * 2000)")

    site.start()

    assert (site.succeeded(job_id), len(site.noted("runs"))) == ((1, 1), 1)


def test_connection_of_a_process_ends_when_the_responses_of_its_server_stop_arriving(site):
    lose = "import socket, test_watchdog; test_watchdog.vanish(socket.socket(fileno=os.dup(db.fileno())))"
    job_id = site.add(f"if not Path('lost').exists(): note('lost'); {lose}; db.execute('select %s', ['x' * 10**7])")

    site.start(
        module="from tailcar._connections import watchdog as _watchdog; _watchdog.CHECK_SECONDS = _watchdog.SILENT_SECONDS = 0.3"
    )

    assert site.succeeded(job_id) == (1, 1)


def test_shared_connection_is_served_while_no_job_runs(site):
    module = """
import asyncio
async def pong(_, writer):
    writer.write(b"pong")
@pipeline.external(tailcar.JobType("listens", Code, destination="work"))
async def listen(job):
    global server
    server = await asyncio.start_server(pong, "127.0.0.1", 0)
    Path("port").write_text(str(server.sockets[0].getsockname()[1]))
"""
    site.start(module=module)
    site.succeeded(site.add("", tailcar.JobType("listens", Code, destination="work")))

    with socket.create_connection(("127.0.0.1", site.noted("port")[0]), timeout=30) as client:
        assert client.recv(4) == b"pong"
    assert site.succeeded(site.add()) == (1, 1)


def test_sigterm_that_ends_the_program_of_a_job_costs_no_attempt(site, outbox):
    job_id = site.add("import subprocess; subprocess.run('echo $$ > program; exec sleep 600', shell=True, check=True)")
    worker = site.start()
    [program] = site.family("program")

    worker.terminate()
    until(lambda: "stops after its running jobs" in site.log())
    program.parent().terminate()
    program.terminate()

    assert (worker.wait(60), outbox.job(job_id).status, outbox.job(job_id).attempt_count) == (0, "RETRY", 0)


@pytest.mark.parametrize(("prefix", "status"), [("", "DEAD"), ("env --ignore-signal=TERM", "SUCCEEDED")])
def test_only_attempt_is_not_repeated_after_sigterm_and_ends_well_if_its_program_ignores_that(site, outbox, prefix, status):
    command = [*prefix.split(), "sh", "-c", "echo $$ > program; while test -e program; do sleep 0.1; done"]
    once = tailcar.JobType("calls", Code, destination="work", max_attempts=1)
    job_id = site.add(f"import subprocess; subprocess.run({command}, check=True)", once)
    worker = site.start()
    program = site.family("program")[0]

    for process in (worker, program.parent(), program):
        process.terminate()
    (site.folder / "program").unlink()

    assert (worker.wait(60), outbox.job(job_id).status) == (0, status)
    assert status == "SUCCEEDED" or "its process received SIGTERM" in outbox.job(job_id).last_error


def test_job_waits_if_a_replaced_process_lacks_its_handler_or_has_another_kind(site, outbox):
    worker = site.start("--max-jobs=1")
    until(lambda: "the worker runs" in site.log())
    (site.folder / "jobs.py").write_text("from unruly import *\npipeline = tailcar.Pipeline()\npipeline.external(WRITES)(work)")
    if site.preload:
        worker.children()[0].kill()
    site.succeeded(site.add())

    jobs = [site.add("", tailcar.JobType(name, Code, destination="work", max_attempts=1)) for name in ("calls", "writes")]

    until(lambda: all("restart the worker" in (outbox.job(job_id).last_error or "") for job_id in jobs))
    assert [outbox.job(job_id).finished_at for job_id in jobs] == [None, None]


def start_two(site, module):
    site.start(processes=3, module=module)
    until(lambda: "the worker runs" in site.log())
    site.start(processes=3, module=module)
    until(lambda: site.log().count("the worker runs") == 2)


def test_limits_hold_over_two_workers(site, outbox):
    start_two(site, "pipeline.limit('work', concurrency=2, group_rate=(3, timedelta(hours=1)))")
    tailcar.enqueue_all(outbox.db, [WRITES.job(Code("wait_at('gate')"), group="acme")] * 6)
    started = "select count(*) from tailcar_outbox.jobs where group_name = 'acme' and attempt_count > 0"

    # A later job of another group shows that the workers have looked, and have room.
    site.noted("gate", 2)
    assert (site.succeeded(site.add(group="other")), outbox.value(started)) == ((1, 1), 2)
    until(lambda: (site.folder / "gate").unlink(missing_ok=True) or outbox.value(SUCCEEDED) >= 4)
    assert (site.succeeded(site.add(group="other")), outbox.value(started)) == ((1, 1), 3)
    assert 'group_rate="3 in 3600s"' in site.log()


PATCHES = """
import pydantic
class Patch(pydantic.BaseModel):
    name: str | None = None
    email: str | None = None
PATCH = tailcar.JobType("patch", Patch, destination="work")
pipeline.external(PATCH)(lambda job: note("only " + " ".join(job.payload.model_fields_set)))
pipeline.every("* * * * * *", PATCH, Patch(name="Ada"))
"""


def test_unset_fields_of_a_schedule_s_payload_arrive_unset(site):
    site.start(module=PATCHES)

    site.noted("only name")


def test_two_workers_keep_the_order_of_a_group_and_give_each_tick_one_job(site, outbox):
    outbox.db.execute(
        "insert into tailcar_outbox.tailcar_schedule values ('calls', now() - interval '5 min', array['CRON_TZ=UTC * * * * *'])"
    )
    start_two(site, "pipeline.limit('work', in_order=True); pipeline.every('* * * * *', CALLS, Code())")

    jobs = [site.add(source, group="acme") for source in ("", "1 / 0", "", "", "")]

    site.succeeded(jobs[-1])
    assert outbox.value("select array(select job_id from effect order by id)") == jobs
    until(lambda: outbox.value(SUCCEEDED) >= len(jobs) + 5)
    ticks = outbox.value("select array_agg(substr(job_key, 6)::timestamptz) from tailcar_outbox.job where job_type = 'calls'")
    assert {later - earlier for earlier, later in pairwise(sorted(ticks))} == {timedelta(minutes=1)}


def test_each_log_line_appears_once_beside_a_logger_with_its_own_handler(site):
    job_id = site.add("import logging; logging.getLogger('own.part').warning('first'); logging.getLogger('shop').info('second')")

    site.start(module="import logging; logging.getLogger('own').addHandler(logging.StreamHandler())")

    site.succeeded(job_id)
    assert (site.log().count("first"), site.log().count("INFO second")) == (1, 1)


def test_worker_without_a_process_is_unhealthy_claims_nothing_and_recovers(site, outbox):
    worker = site.start("--listen=127.0.0.1:0", "--console=0", module="assert not Path('broken').exists(), 'no disk'")
    site.succeeded(site.add())
    until(lambda: 'attempts_total{destination="work",outcome="done"} 1' in site.get("/pipeline/metrics")[1])
    assert (site.get("/pipeline/health")[0], site.get("/pipeline")[0]) == (200, 404)
    assert [each.laddr.ip for each in worker.net_connections() if each.status == psutil.CONN_LISTEN] == ["127.0.0.1"] * 2

    (site.folder / "broken").touch()
    for process in worker.children(recursive=True):
        process.kill()

    until(lambda: "no disk" in site.get("/pipeline/health")[1])
    job_id, tries = site.add(), site.log().count("failed to start")
    until(lambda: site.log().count("failed to start") > tries)
    assert (site.get("/pipeline/health")[0], outbox.job(job_id).status) == (503, "PENDING")
    (site.folder / "broken").unlink()
    assert (site.succeeded(job_id), site.get("/pipeline/health")[0]) == ((1, 1), 200)


@pytest.mark.parametrize(
    ("flag", "module", "cause"),
    [
        ("--grace=1", "import missing", "No module named 'missing'"),
        ("--grace=1", "Path('once').mkdir()", "failed to start a worker process: FileExistsError"),
        ("--grace=1", "tailcar._pipeline.PROTOCOL += 1", "the library is newer"),
        ("--grace=1", "tailcar._pipeline.PROTOCOL -= 1", "the library is older"),
        ("--destinations=mail", "", 'no destination "mail"'),
        ("--concurrency=2", "", "expected DESTINATION=VALUE"),
        ("--queue=work=http://127.0.0.1:1/1/work", "", "leave_to_workers"),
        ("--stack=shop", "", "--queue"),
    ],
)
def test_worker_that_cannot_start_says_why_and_claims_nothing(site, outbox, flag, module, cause):
    job_id = site.add()

    assert site.start(flag, module=module).wait(60) == 2

    assert cause in site.log() and outbox.job(job_id).status == "PENDING"


@pytest.mark.skipif("JOBS" not in os.environ, reason="needs JOBS, which `make chaos` sets")
def test_chaos_among_workers_leaves_each_effect_once(outbox, start, tmp_path, tmp_path_factory):
    """`make chaos` sets JOBS and SEED. Two workers run at a time, with each driver in turn.

    With THREADS, two jobs in three are calls, of which each must happen at least once.
    """
    jobs, seed = int(os.environ["JOBS"]), int(os.environ.get("SEED") or 1)
    draw, drivers = random.Random(seed), list(DRIVERS)
    threads, calls = os.environ.get("THREADS"), tmp_path_factory.mktemp("calls")
    types = [WORK, *(tailcar.JobType(name, Work, destination="work") for name in ("calls", "awaits") if threads)]
    names = draw.choices(["plain", "flaky"], [9, 1], k=jobs)
    tailcar.enqueue_all(outbox.db, [draw.choice(types).job(Work(name)) for name in names])
    kinds = ["kill child", "freeze child", "kill parent", "freeze parent", "disconnect"]
    kinds += ["kill fork server", "freeze fork server"] if PRELOAD else []
    faults = [fault for _ in range(1 + jobs // 1000) for fault in draw.sample(kinds, len(kinds))]

    def worker():
        drivers.append(drivers.pop(0))
        flags = ["--lease=2", "--processes=2", f"--threads={threads or 1}", *PRELOAD]
        return start("tailcar", "worker", "app", *flags, DRIVER=drivers[0], PAUSE="0.02", CALLS_IN=str(calls))

    workers = [worker(), worker()]
    for number, fault in enumerate(faults, 1):
        until(lambda number=number: outbox.value(SUCCEEDED) >= jobs * 0.5 * number / len(faults))
        draw.shuffle(workers)
        until(lambda: workers[0].net_connections() and workers[0].children())
        if "kill" in fault:
            # A worker rightly exits if its first process dies while starting. So a kill waits until every worker has started.
            started = len(workers) + faults[: number - 1].count("kill parent")
            until(lambda started=started: (tmp_path / "log").read_text().count("the worker runs") == started)
        with suppress(psutil.NoSuchProcess, IndexError):
            parent = workers[0].children()[0] if PRELOAD and "parent" not in fault else workers[0]
            victim = draw.choice(parent.children()) if "child" in fault else parent
            if fault == "disconnect":
                outbox.disconnect_others()
            elif "kill" in fault:
                victim.kill()
            else:
                victim.suspend()
                time.sleep(draw.uniform(1, 4))
                victim.resume()
        if fault == "kill parent":
            workers[0] = worker()
    until(lambda: outbox.value(SUCCEEDED) == jobs, seconds=300)

    writes = outbox.value("select count(*) from tailcar_outbox.job where job_type = 'work'")
    assert tuple(outbox.db.execute("select count(*) as all, count(distinct job_id) from effect").fetchone()) == (writes, writes)
    assert len(list(calls.iterdir())) == jobs - writes
    assert [each.poll() for each in workers] == [None, None]
    cut_off = outbox.value("select count(*) from tailcar_outbox.job_failure where split_part(error, chr(10), 1) not like '%once'")
    print(f"seed {seed}: {jobs} jobs in workers, {len(faults)} faults, {cut_off} attempts cut off")
    assert cut_off > 0
