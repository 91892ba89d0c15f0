"""A database that refuses new sessions, while the open ones go on, kills no backlog."""

import os
from collections.abc import Callable, Iterator
from pathlib import Path

import psutil
import psycopg
import pytest
import tailcar
from subject import DRIVERS, SUCCEEDED, WORK, Outbox, Work, until
from task_hosts import Tasks
from unruly import CALLS, Code
from worker_site import PRELOAD, Site

pytestmark = pytest.mark.slow
Start = Callable[..., psutil.Popen]
Admit = Callable[[bool], object]

PAUSED = "will not take jobs until it can log in"
UNTOUCHED = "select count(*) from tailcar_outbox.jobs where status = 'PENDING'"


@pytest.fixture
def admit(outbox: Outbox) -> Iterator[Admit]:
    with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as server:
        yield lambda admits: server.execute(f"alter database {outbox.db.info.dbname} allow_connections {admits}")


@pytest.fixture
def site(outbox: Outbox, start: Start, tmp_path: Path) -> Site:
    return Site(outbox, start, tmp_path, PRELOAD)


@pytest.fixture
def tasks(outbox: Outbox, start: Start, tmp_path: Path) -> Tasks:
    return Tasks("worker", outbox, start, tmp_path)


def start_django(site: Site, threads: int, **variables: str) -> None:
    flags = (f"--threads={threads}", "--listen=127.0.0.1:0")
    site.start(*flags, module="from task_app import pipeline", destinations="default", **variables)


@pytest.mark.parametrize("threads", [1, 4])
def test_worker_starts_no_only_attempt_and_says_why_until_a_login_works(
    site: Site, tasks: Tasks, outbox: Outbox, admit: Admit, threads: int
) -> None:
    tasks.add("plain", "write(os.getpid())")
    start_django(site, threads)
    until(lambda: outbox.value(SUCCEEDED) == 1)

    admit(False)
    for name in ("plain", "awaited") * 10:
        tasks.add(name, "write(os.getpid())")

    until(lambda: "cannot log in" in site.get("/pipeline/health")[1])
    assert outbox.value(UNTOUCHED) >= 20 - threads
    admit(True)
    until(lambda: outbox.value(SUCCEEDED) == 21)
    assert (len(tasks.rows()), len(set(tasks.rows()))) == (21, 1)


@pytest.mark.parametrize("database", ["{}", '{"OPTIONS": {"pool": true}}'], ids=["direct", "pool"])
def test_only_attempt_that_has_begun_waits_for_its_login_and_runs_once(
    site: Site, tasks: Tasks, admit: Admit, database: str
) -> None:
    tasks.add("plain", "import unruly; unruly.note('began'); unruly.wait_at('gate'); write('first')")
    start_django(site, threads=2, DATABASE=database)
    site.noted("gate")

    admit(False)
    (site.folder / "gate").unlink()
    # These jobs need no login, so only the first job's refusal can pause the process.
    until(lambda: tasks.add("plain", attempts=2) or PAUSED in site.log())
    admit(True)

    until(lambda: tasks.rows() == ["first"])
    assert len(site.noted("began")) == 1


def test_refusal_of_a_handlers_own_connection_harms_only_the_running_job(site: Site, outbox: Outbox, admit: Admit) -> None:
    once = tailcar.JobType(CALLS.name, Code, destination="work", max_attempts=1)
    site.start()
    site.succeeded(site.add("", CALLS))

    admit(False)
    jobs = [site.add("import psycopg; psycopg.connect(os.environ['DATABASE_URL']).close()", once) for _ in range(5)]
    until(lambda: PAUSED in site.log())
    admit(True)

    assert [site.succeeded(job_id) for job_id in jobs[1:]] == [(1, 0)] * 4


def test_server_with_room_for_a_test_but_not_for_a_job_harms_only_the_running_job(site: Site, outbox: Outbox) -> None:
    once, user = tailcar.JobType(CALLS.name, Code, destination="work", max_attempts=1), f"full_{outbox.db.info.dbname}"
    outbox.db.execute(f"create user {user} connection limit 0")
    for _ in range(5):
        site.add(f"import psycopg; psycopg.connect(os.environ['DATABASE_URL'], user='{user}')", once)

    site.start()

    dead = "select count(*) from tailcar_outbox.jobs where status = 'DEAD'"
    until(lambda: PAUSED in site.log() and outbox.value(dead))
    assert outbox.value(dead) == 1


def test_consumer_starts_no_only_attempt_and_claims_no_more_until_a_login_works(outbox: Outbox, admit: Admit) -> None:
    pipeline = DRIVERS["django"].pipeline()
    pipeline.external(WORK)(lambda job: DRIVERS["django"].write(job, None))
    outbox.run(pipeline)
    jobs = [outbox.add(job_type=tailcar.JobType(WORK.name, Work, max_attempts=1)) for _ in range(3)]

    admit(False)
    outbox.deliver(pipeline, *jobs, seconds=3)
    admit(True)

    assert sorted(outbox.job(job_id).status for job_id in jobs) == ["PENDING", "PENDING", "RETRY"]
    assert [outbox.retry(pipeline, outbox.job(job_id)).effects for job_id in jobs] == [1] * 3
