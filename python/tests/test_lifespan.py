"""Each process enters the pipeline's lifespan once, and what that opens or starts outlives any job."""

import asyncio
import os
import signal
import subprocess
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from typing import Any

import psutil
import pytest
import tailcar
from subject import DRIVERS, SUCCEEDED, WORK, Outbox, Work, until
from tailcar.testing import JobsFactory
from test_function import invoke
from unruly import AWAITS, CALLS, TIMED_AWAITS, Code
from worker_site import PRELOAD, Site

pytestmark = pytest.mark.slow
Start = Callable[..., psutil.Popen]

ONCE = tailcar.JobType(CALLS.name, Code, destination="work", max_attempts=1)
# anyio's task group refuses to exit in another task than the one that has entered it.
SERVICE = """
import anyio, asyncpg, contextlib, unruly

async def send(line):
    await asyncio.sleep(0.05)
    note(line)

async def send_all():
    while True:
        await asyncio.create_task(send(await unruly.lines.get()))
        unruly.lines.task_done()

@contextlib.asynccontextmanager
async def lifespan():
    assert not Path("fails").exists(), "no broker"
    while Path("hangs").exists():
        await asyncio.sleep(0.02)
    unruly.lines = asyncio.Queue()
    if Path("ends").exists():
        unruly.lines.put_nowait(None)
    async with asyncpg.create_pool(os.environ["DATABASE_URL"], min_size=1) as unruly.pool, anyio.create_task_group() as group:
        group.start_soon(send_all)
        note("entered")
        yield
        group.cancel_scope.cancel()
    note("exited")

os.chdir(Path(__file__).parent)
pipeline = tailcar.Pipeline(lifespan=lifespan)
pipeline._handlers = unruly.pipeline._handlers
"""
SNOOZES = "lines.put_nowait('sent'); await asyncio.sleep(0.01); raise tailcar.Later(after=timedelta(hours=1))"
SENDS = "await pool.fetch('select'); lines.put_nowait('sent'); await lines.join()"


@pytest.fixture
def site(outbox: Outbox, start: Start, tmp_path: Path) -> Site:
    (tmp_path / "jobs.py").write_text(f"from unruly import *\n{SERVICE}")
    (tmp_path / "log").touch()
    return Site(outbox, start, tmp_path, PRELOAD)


def run(host: str, site: Site, start: Start, *job_ids: str) -> psutil.Popen | None:
    if host == "local":
        return start("tailcar", "run", "jobs", cwd=site.folder)
    if host != "lambda":
        return site.start(*host.split(), "--lease=2", module=SERVICE)
    records = [{"messageId": job_id, "body": site.outbox.message(job_id)} for job_id in job_ids]
    variables = {"TAILCAR_APP": "jobs:pipeline", "PYTHONPATH": f"{os.environ['PYTHONPATH']}:{site.folder}"}
    # A job with one attempt starts only early in an invocation, and a lifespan that hangs uses up the whole of it.
    invoke(site.outbox.url, records, MILLISECONDS="3000" if (site.folder / "hangs").exists() else "60000", **variables)
    return None


def status(outbox: Outbox) -> str:
    variables = os.environ | {"DATABASE_URL": outbox.url}
    return subprocess.run(
        ["tailcar", "--database", "--json", "status"], env=variables, capture_output=True, text=True, check=False
    ).stdout


@pytest.mark.parametrize("host", ["--threads=1", "--threads=4 --preload", "lambda", "local"])
def test_pool_and_task_of_a_lifespan_outlive_a_job_that_fails(site: Site, start: Start, host: str) -> None:
    source = f"if not Path('first').exists(): note('first'); {SNOOZES}\n{SENDS}"

    # Lambda gets both jobs in one invocation. The others get them one by one, or a local run might start two processes.
    command = run(host, site, start, *(site.add(source, AWAITS) for _ in range(2 if host == "lambda" else 1)))
    if command:
        until(lambda: ("1 snoozed" if host == "local" else "(snoozed)") in site.log())
        site.add(source, AWAITS)

    until(lambda: site.outbox.value(SUCCEEDED) == 1)
    assert site.noted("sent", 2) == site.noted("entered") * 2
    if command:
        until(lambda: host != "local" or "1 done" in site.log())
        command.send_signal(signal.SIGINT)
        command.wait(60)
        assert site.noted("exited") == site.noted("entered")


@pytest.mark.parametrize("host", ["--threads=4", "lambda", "local"])
@pytest.mark.parametrize(("trouble", "words"), [("fails", "no broker"), ("hangs", "did not start within")])
def test_lifespan_that_fails_or_hangs_costs_no_attempt_and_shows_in_the_status(
    site: Site, outbox: Outbox, start: Start, host: str, trouble: str, words: str
) -> None:
    (site.folder / trouble).touch()
    job_id = site.add("", ONCE)

    command = run(host, site, start, job_id)

    until(lambda: outbox.value("select count(*) from tailcar_outbox.tailcar_start_failure where error ~ %s", words))
    until(lambda: words in status(outbox))
    assert outbox.job(job_id).status == "PENDING"
    (site.folder / trouble).unlink()
    if not command:
        run(host, site, start, job_id)
    assert site.succeeded(site.add("", ONCE) if host == "local" else job_id) == (1, 0)
    until(lambda: outbox.value("select count(*) from tailcar_outbox.tailcar_start_failure") == 0)


def test_lifespan_whose_task_group_fails_is_entered_again_and_costs_no_attempt(site: Site, start: Start) -> None:
    breaks = "if not Path('broken').exists(): note('broken'); lines.put_nowait(None); await asyncio.sleep(0.5)"
    job_id = site.add(f"{breaks}\n{SENDS}", AWAITS)

    run("--threads=4", site, start)

    assert site.succeeded(job_id) == (1, 0)
    assert len(site.noted("entered")) == 2 and "lifespan exited early" in site.log()


@pytest.mark.parametrize("host", ["--threads=1", "--threads=4", "lambda", "local"])
def test_lifespan_that_keeps_ending_early_shows_in_the_status_until_a_job_succeeds(
    site: Site, outbox: Outbox, start: Start, host: str
) -> None:
    (site.folder / "ends").touch()
    needs_lifespan = "await asyncio.sleep(1); assert lines.empty() and not pool.is_closing()"

    command = run(host, site, start, site.add(needs_lifespan, AWAITS))

    until(lambda: outbox.value("select count(*) from tailcar_outbox.tailcar_start_failure where error ~ 'lifespan failed'"))
    until(lambda: "lifespan failed" in status(outbox))
    (site.folder / "ends").unlink()
    job_id = site.add(needs_lifespan, AWAITS)
    if not command:
        run(host, site, start, job_id)
    assert site.succeeded(job_id) == (1, 0)
    until(lambda: outbox.value("select count(*) from tailcar_outbox.tailcar_start_failure") == 0)


@pytest.mark.parametrize("threads", [1, 4])
def test_worker_runs_jobs_on_a_loop_that_reads_and_stops_as_uvloop_does(site: Site, threads: int) -> None:
    like_uvloop = """
class Loop(asyncio.SelectorEventLoop):
    def add_reader(self, descriptor, *arguments):
        os.set_blocking(descriptor, False)
        super().add_reader(descriptor, *arguments)

    def stop(self):
        self.call_soon(super().stop)

asyncio.new_event_loop = Loop
"""
    # The payload is larger than the socket's buffer, so that a process has to wait for its end.
    job_id = site.add(f"{SENDS} # {'x' * 900_000}", AWAITS)

    site.start(f"--threads={threads}", module=SERVICE + like_uvloop)

    until(lambda: site.outbox.value(SUCCEEDED) or site.errors(job_id))
    assert site.errors(job_id) is None and "Traceback" not in site.log()


def test_async_handler_has_time_to_clean_up_after_its_timeout(site: Site) -> None:
    job_id = site.add("try: await asyncio.sleep(600)\nfinally: await asyncio.sleep(0.5); note('clean')", TIMED_AWAITS)

    site.start()

    assert site.succeeded(job_id) == (2, 0) and (site.folder / "clean").exists()


def test_handler_that_awaits_its_stop_signal_holds_up_no_other_and_hears_of_a_shutdown(site: Site) -> None:
    waits = "stop = tailcar.stop_signal(); assert not await stop.wait_async(0.01); note('waits'); assert await stop.wait_async()"
    job_id = site.add(waits, AWAITS)
    worker = site.start("--threads=2")
    site.noted("waits")

    assert site.succeeded(site.add("tailcar.stop_signal().wait(0.01)", AWAITS)) == (1, 0)
    worker.terminate()

    until(lambda: site.outbox.job(job_id).status == "RETRY")
    assert site.outbox.job(job_id).attempt_count == 0 and "use `await stop.wait_async" in site.log()


def test_plain_lifespan_is_entered_once_for_a_plain_test(tailcar_jobs: JobsFactory, outbox: Outbox) -> None:
    seen = []

    @contextmanager
    def lifespan() -> Iterator[None]:
        seen.append("entered")
        yield
        seen.append("exited")

    pipeline = tailcar.Pipeline(lifespan=lifespan)
    pipeline.external(WORK)(lambda _: seen.append("job"))
    jobs = tailcar_jobs(pipeline, outbox.url)

    jobs.crash_and_retry(WORK, Work())
    jobs._close()

    assert seen == ["entered", "job", "job", "exited"]


@pytest.mark.parametrize("name", ["sqlalchemy", "django"])
@pytest.mark.parametrize("kind", ["external", "transaction"])
def test_async_test_shares_its_loop_with_the_lifespan_and_the_handlers(
    tailcar_jobs: JobsFactory, outbox: Outbox, name: str, kind: str
) -> None:
    loops = []

    @asynccontextmanager
    async def lifespan() -> AsyncIterator[None]:
        loops.append(asyncio.get_running_loop())
        yield
        loops.append(asyncio.get_running_loop())

    pipeline = tailcar.Pipeline(DRIVERS[name].pipeline()._driver, lifespan=lifespan)

    @getattr(pipeline, kind)(WORK)
    async def handle(_: tailcar.Job[Work], db: Any = None) -> None:
        loops.append(asyncio.get_running_loop())
        if db:
            await tailcar.JobType("follow-up", Work).enqueue_async(db, Work())

    async def test() -> None:
        async with tailcar_jobs(pipeline, outbox.url) as jobs:
            outcome = await jobs.crash_and_retry(WORK, Work())
        assert (outcome.state, outcome.error, loops) == ("succeeded", None, [asyncio.get_running_loop()] * 4)

    asyncio.run(test())
    assert outbox.value("select count(*) from tailcar_outbox.job where job_type = 'follow-up'") == (kind == "transaction")


def test_what_is_no_lifespan_is_refused_with_the_right_form(tailcar_jobs: JobsFactory, outbox: Outbox) -> None:
    async def undecorated() -> AsyncIterator[None]:
        yield

    for wrong in (undecorated, asyncio.sleep, "lifespan"):
        with pytest.raises(TypeError, match="return a context manager"):
            tailcar.Pipeline(lifespan=wrong)
    pipeline = tailcar.Pipeline(lifespan=lambda: None)
    pipeline.external(WORK)(print)
    with pytest.raises(TypeError, match="it returned None"):
        tailcar_jobs(pipeline, outbox.url).run(WORK, Work())
