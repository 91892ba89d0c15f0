"""Jobs a second and memory of whole workers, beside Procrastinate and Celery on Redis. `make bench-python` runs it.

Each queue's own command works off a backlog with the same number of processes, and its handler inserts one row. The rate is read
from the rows' times, without the first and the last tenth: there some processes are starting, or have no job left.

For the entrants that are waiting, one process runs 200 jobs at a time. Each calls a server, which inserts its row after a second.
"""

import asyncio
import logging
import os
import re
import shutil
import socketserver
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from functools import cache, partial
from typing import Any, NamedTuple

import celery
import procrastinate
import psutil
import psycopg
import tailcar

URL = os.environ["DATABASE_URL"]
JOBS, ROUNDS = int(os.environ.get("JOBS", "4000")), int(os.environ.get("ROUNDS", "3"))
PROCESSES = int(os.environ.get("PROCESSES", "4"))
INSERT = "insert into effect (number) values (%s)"
SPAN = """select extract(epoch from times[2] - times[1])::float8
            from (select percentile_disc(array[0.1, 0.9]) within group (order by written_at) as times from effect) as found"""
# Without CONN_MAX_AGE Celery connects anew for each of Django's tasks, and so takes much longer.
TASKS = JOBS // 4
SLOTS = 200
CONNECTIONS = "select count(*) from pg_stat_activity where backend_type = 'client backend' and application_name <> 'bench'"
# Which of Tailcar's figures is divided by whose, and the goal for that ratio.
GOALS = [
    ("megabytes", "Tailcar, a large Django", "Celery, a large Django", "at most 1.1"),
    ("rate", "Tailcar, external", "Celery", "at least 2"),
    ("rate", "Tailcar, transaction", "Celery", "at least 1.2"),
    ("rate", "Tailcar, Django, CONN_MAX_AGE=600", "Celery, Django, CONN_MAX_AGE=600", "at least 1.2"),
    ("rate", "Tailcar, external", "Procrastinate, 8 jobs in each process", "at least 1.5"),
    *(
        (figure, f"Tailcar, waiting, {kind}", peer, goal)
        for figure, goal in (("rate", "at least 0.95"), ("megabytes", "at most 1.25"))
        for kind in ("plain", "async")
        for peer in ("Celery, waiting, plain", "Procrastinate, waiting, async")
    ),
]
HEADINGS = ("jobs a second", "workers' ms", "parent's ms", "database's ms", "PSS in MB", "connections")


class Entrant(NamedTuple):
    fill: Callable[[], object]
    commands: list[str]
    jobs: int = JOBS


class Result(NamedTuple):
    """The milliseconds are CPU time for each job. The megabytes are those of all the workers' processes, without Redis."""

    rate: float
    workers_ms: float
    parent_ms: float
    database_ms: float
    megabytes: float
    connections: float


@dataclass
class Work:
    number: int


@cache
def connection() -> psycopg.Connection[Any]:
    return psycopg.connect(URL, autocommit=True, application_name="bench" if __name__ == "__main__" else "")


def write(number: int) -> None:
    connection().execute(INSERT, [number])


once, at_least_once = (tailcar.JobType(name, Work, destination="work") for name in ("once", "at-least-once"))
pipeline = tailcar.Pipeline()
pipeline.external(at_least_once)(lambda job: write(job.payload.number))


@pipeline.transaction(once)
def write_once(job: tailcar.Job[Work], db: psycopg.Connection) -> None:
    db.execute(INSERT, [job.payload.number])


# It warns that its app is in the main module, and logs each job.
logging.getLogger("procrastinate").setLevel(logging.ERROR)
connector = procrastinate.PsycopgConnector(conninfo=URL, min_size=4, max_size=16)
procrastinate_app = procrastinate.App(connector=connector)


@procrastinate_app.task(name="work")
async def write_async(number: int) -> None:
    async with connector.pool.connection() as db:
        await db.execute(INSERT, [number])


# Its broker is in CELERY_BROKER_URL.
celery_app = celery.Celery()
celery_task = celery_app.task(name="work")(write)


def fill_tailcar(job_type: tailcar.JobType[Work]) -> None:
    tailcar.enqueue_all(connection(), [job_type.job(Work(number)) for number in range(JOBS)])


def fill_procrastinate() -> None:
    async def fill() -> None:
        jobs: list[dict[str, Any]] = [{"number": number} for number in range(JOBS)]
        async with procrastinate_app.open_async():
            await write_async.batch_defer_async(*jobs)

    asyncio.run(fill())


def fill_celery() -> None:
    for number in range(JOBS):
        celery_task.delay(number)


def in_django(queue: str, flags: str, models: int = 0, max_age: int = 0) -> Entrant:
    variables = f"env PYTHONPATH=src:bench_service QUEUE={queue} CONN_MAX_AGE={max_age}"
    manage = "python bench_service/manage.py"
    jobs = JOBS if max_age else TASKS
    enqueue = [*f"{variables} {manage} shell -v0 -c".split(), f"from shop.tasks import enqueue; list(map(enqueue, range({jobs})))"]
    worker = f"{manage} tailcar worker --preload" if queue == "Tailcar" else f"celery --app=shop worker {ALONE}"
    return Entrant(partial(subprocess.check_call, enqueue), [f"{variables} MODELS={models} {worker} {flags}"], jobs)


def waiting(queue: str, kind: str, worker: str) -> Entrant:
    variables = f"env PYTHONPATH=src:bench_service QUEUE={queue}"
    enqueue = f"{variables} python -m waiting {kind} {JOBS}"
    return Entrant(partial(subprocess.check_call, enqueue.split()), [f"{variables} {worker}"])


@contextmanager
def slow_server() -> Iterator[int]:
    """Yields its port."""

    class Server(socketserver.ThreadingTCPServer):
        request_queue_size, daemon_threads = 2 * SLOTS, True

    class Respond(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            number = int(self.rfile.readline())
            time.sleep(1)
            self.wfile.write(b"!")
            db.execute(INSERT, [number])

    options: dict[str, Any] = {"autocommit": True, "application_name": "bench", "options": "-c synchronous_commit=off"}
    with psycopg.connect(URL, **options) as db, Server(("127.0.0.1", 0), Respond) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_address[1]
        server.shutdown()


ALONE = "--without-mingle --without-gossip"
TAILCAR = f"tailcar worker bench --processes={PROCESSES}"
PROCRASTINATE = "python -m procrastinate --app=bench.procrastinate_app worker"
CELERY = f"celery --app=bench.celery_app worker --concurrency={PROCESSES} {ALONE}"
THREADED = f"tailcar worker waiting --processes=1 --threads={SLOTS}"
ENTRANTS = {
    "Tailcar, external": Entrant(partial(fill_tailcar, at_least_once), [TAILCAR]),
    "Tailcar, transaction": Entrant(partial(fill_tailcar, once), [TAILCAR]),
    "Procrastinate": Entrant(fill_procrastinate, [PROCRASTINATE] * PROCESSES),
    "Procrastinate, 8 jobs in each process": Entrant(fill_procrastinate, [f"{PROCRASTINATE} --concurrency=8"] * PROCESSES),
    "Celery": Entrant(fill_celery, [CELERY]),
    "Tailcar, Django": in_django("Tailcar", f"--processes={PROCESSES}"),
    "Celery, Django": in_django("Celery", f"--concurrency={PROCESSES}"),
    "Tailcar, Django, CONN_MAX_AGE=600": in_django("Tailcar", f"--processes={PROCESSES}", max_age=600),
    "Celery, Django, CONN_MAX_AGE=600": in_django("Celery", f"--concurrency={PROCESSES}", max_age=600),
    "Tailcar, a large Django": in_django("Tailcar", "--processes=8", models=500),
    "Celery, a large Django": in_django("Celery", "--concurrency=8", models=500),
    "Tailcar, waiting, plain": waiting("Tailcar", "plain", THREADED),
    "Tailcar, waiting, async": waiting("Tailcar", "async", THREADED),
    "Celery, waiting, plain": waiting("Celery", "plain", f"celery --app=waiting.celery_app worker -P threads -c {SLOTS} {ALONE}"),
    "Procrastinate, waiting, async": waiting(
        "Procrastinate", "async", f"python -m procrastinate --app=waiting.procrastinate_app worker --concurrency={SLOTS}"
    ),
}


@contextmanager
def running(command: str) -> Iterator[psutil.Popen]:
    with psutil.Popen(command.split(), stdout=subprocess.DEVNULL, env=os.environ | {"RUST_LOG": "warn"}) as process:
        try:
            yield process
        finally:
            process.terminate()


def cpu_seconds(processes: list[psutil.Process]) -> float:
    total = 0.0
    for process in processes:
        with suppress(psutil.NoSuchProcess):
            # With those of its children that have ended.
            total += sum(process.cpu_times()[:4])
    return total


def sample(first: psutil.Process) -> list[float]:
    """The rows so far, and the CPU seconds of the workers with Redis, of their `first` process, and of PostgreSQL."""
    [[rows]] = connection().execute("select count(*) from effect")
    own = psutil.Process(connection().info.backend_pid)
    server = [own.parent(), *(each for each in own.parent().children() if each != own)]
    return [rows, *map(cpu_seconds, (psutil.Process().children(recursive=True), [first], server))]


def measure(fill: Callable[[], object], commands: list[str], jobs: int) -> Result:
    db, samples, connections = connection(), [], 0
    db.execute("truncate effect, tailcar_outbox.job, tailcar_outbox.integration_event, procrastinate_jobs cascade")
    fill()
    db.execute("vacuum analyze")
    with ExitStack() as started:
        workers = [started.enter_context(running(command)) for command in commands]
        while (last := sample(workers[0]))[0] < jobs:
            if any(worker.poll() is not None for worker in workers):
                raise RuntimeError(f"{commands[0]} has ended")
            samples.append(last)
            if last[0] >= jobs / 10:
                connections = max(connections, *next(db.execute(CONNECTIONS)))
            time.sleep(0.25)
        memory = sum(each.memory_full_info().pss for worker in workers for each in (worker, *worker.children(recursive=True)))
    if db.execute("select count(*), count(distinct number) from effect").fetchone() != (jobs, jobs):
        raise RuntimeError(f"with {commands[0]}, not every job has written one row")
    [[seconds]] = db.execute(SPAN)
    first = next((each for each in samples if each[0] >= jobs / 10), samples[-1])
    sampled, *cpu = (after - before for before, after in zip(first, last, strict=True))
    return Result._make([0.8 * jobs / seconds, *(1000 * each / sampled for each in cpu), memory / 1e6, connections])


def main() -> None:
    if not shutil.which("redis-server"):
        sys.exit("Celery needs Redis: apt-get install redis-server")
    # Nothing here needs AWS, so keep the command from asking the instance's metadata service for a region.
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    subprocess.run(["tailcar", "migrate"], check=True, capture_output=True)
    connection().execute("create table effect (number integer not null, written_at timestamptz default clock_timestamp())")
    connection().execute(procrastinate_app.schema_manager.get_schema())
    chosen = [name for name in ENTRANTS if re.search(os.environ.get("ONLY", ""), name)]
    with (
        tempfile.TemporaryDirectory() as folder,
        running(f"redis-server --port 0 --unixsocket {folder}/socket --dir {folder}"),
        slow_server() as port,
    ):
        os.environ.update(CELERY_BROKER_URL=f"redis+socket://{folder}/socket", SERVER_PORT=str(port))
        # In turns, so that a busy minute of the machine reaches all of them.
        rounds = [{name: measure(*ENTRANTS[name]) for name in chosen} for _ in range(ROUNDS)]
    report({name: Result._make(map(statistics.median, zip(*(each[name] for each in rounds), strict=True))) for name in chosen})


def report(results: dict[str, Result]) -> None:
    print(" " * 38, *(f"{heading:>14}" for heading in HEADINGS))
    for name, result in results.items():
        print(f"{name:38}", *(f"{figure:14.2f}" for figure in result))
    for figure, ours, theirs, goal in GOALS:
        if {ours, theirs} <= results.keys():
            ratio = getattr(results[ours], figure) / getattr(results[theirs], figure)
            print(f"{ours}: {ratio:.2f} times the {figure} of {theirs}; the goal is {goal}.")


if __name__ == "__main__":
    main()
