"""One destination of a stack: its real functions, a database of its own, and a stand-in for its event source mapping."""

import json
import random
import threading
import time
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from tools.stack import cargo_build, postgres, sql, tools
from tools.stack.paths import HOME, PROJECT
from tools.stack.say import Failed

from ..function import Function
from ..throttle import throttled
from .queue import Queue

VENV = HOME / "python-days"
MEMORY_MB, NEW_CONCURRENCY = 512, 4
"""The defaults of a new template."""
CONCURRENCY = 2
"""The least that Lambda allows."""
QUEUES = json.dumps({"work": "http://127.0.0.1/0/work"})


@dataclass(frozen=True)
class Program:
    path: Path
    arguments: Sequence[str] = ()
    settings: Mapping[str, str] = field(default_factory=dict)

    def with_settings(self, settings: Mapping[str, str]) -> "Program":
        return Program(self.path, self.arguments, {**self.settings, **settings})


def rust(function: str = "work-consumer", **settings: str) -> Program:
    return Program(cargo_build.program("days"), (), {"TAILCAR_FUNCTION": function, **settings})


def python(handler: str = "tailcar.function.handler", **settings: str) -> Program:
    folder = PROJECT / "tests/days"
    paths = {"PYTHONPATH": f"{PROJECT}/python/src:{folder}", "LAMBDA_TASK_ROOT": str(folder)}
    names = {"TAILCAR_FUNCTION": "work-consumer", "TAILCAR_APP": "jobs:pipeline"}
    return Program(VENV / "bin/python", ["-m", "awslambdaric", handler], paths | names | settings)


def install() -> None:
    cargo_build.build(["days"], HOME / "logs/build.log")
    tools.ensure(VENV, Path(__file__).with_name("requirements.txt"), "Installing Lambda's runtime for Python")


class Day:
    def __init__(self, server: dict[str, Any], timeout_s: int = 45, seed: int | None = None, visibility_s: int = 0) -> None:
        """With a `seed`, messages are reordered, batches are short or throttled, and sandboxes are replaced."""
        self._server, self._database, self._timeout_s = server, f"day_{uuid.uuid4().hex[:8]}", timeout_s
        self._visibility_s = visibility_s or 6 * timeout_s
        self._disorder = None if seed is None else random.Random(seed)
        self.url = postgres.url(server, self._database)
        self.folder = HOME / "logs" / self._database
        self.folder.mkdir(parents=True)
        self.outage = self.folder / "outage"
        """The jobs' calls hang while this file exists."""
        self.queue = Queue(self._visibility_s, self._disorder)
        self.billed_s: list[float] = []
        """How long each invocation of a consumer has taken."""
        self._is_over, self._threads = threading.Event(), ThreadPoolExecutor(32)
        self._running: list[Future[None]] = []
        self._functions: list[Function] = []
        self._deploys = self.sandboxes = 0
        """How many of the consumer's sandboxes have started."""
        self._release: Program | None = None
        self.replaces_dead_sandboxes = False
        """By default a process that has died restarts within its sandbox's next invocation, which a short timeout cannot fit."""
        sql.execute(server, f"create database {self._database}")
        self.invoke(rust("migrator", FUNCTION_TIMEOUT_SECONDS="120"))
        self.rows("create table public.effect ()")

    def rows(self, statement: str) -> Any:
        return sql.execute(self._server, f"set search_path = tailcar_outbox, public; {statement}", self._database)

    def count(self, condition: str) -> int:
        return int(self.rows(f"select count(*) from tailcar_job_detail where {condition}")[0][0])

    def enqueue(self, jobs: int, job_type: str, work: Mapping[str, float], attempts: int = 8) -> None:
        arguments = f"'{job_type}', '{json.dumps(work)}', destination => 'work', max_attempts => {attempts}"
        self.rows(f"select tailcar_enqueue_job({arguments}) from generate_series(1, {jobs})")

    def calls(self) -> int:
        return sum(function.log.read_text().count("CALLED") for function in self._functions)

    def logged(self, word: str) -> list[list[str]]:
        """Returns the further words of each line of the functions' logs that begins with `word`."""
        lines = (line.split() for function in self._functions for line in function.log.read_text().splitlines())
        return [words[1:] for words in lines if words[:1] == [word]]

    def is_failing(self, **settings: str) -> bool:
        """Runs the monitor, and returns whether it would fire the alarm Failing."""
        lines = self.invoke(rust("monitor", **settings)).log.read_text().splitlines()
        return any(json.loads(line).get("FailingDestinations") for line in lines if '"_aws"' in line)

    def invoke(self, program: Program, event: object = None) -> Function:
        """Invokes a function once, in a new sandbox."""
        with closing(self._function(program)) as function:
            function.invoke(event or {})
        return function

    @contextmanager
    def sandbox(self, program: Program) -> Iterator[Function]:
        """Yields a function that has started, and that only the caller invokes."""
        with closing(self._function(program)) as function:
            function.wait_until_ready()
            yield function

    def start_schedules(self, **settings: str) -> None:
        relay = rust("relay", RELAY_LINGER_SECONDS="75", FUNCTION_TIMEOUT_SECONDS="90", **settings)
        self._running.append(self._threads.submit(self._repeat, relay, 0))
        self._running.append(self._threads.submit(self._repeat, rust("reconciler", FUNCTION_TIMEOUT_SECONDS="45", **settings), 60))

    def start_consumer(self, program: Program, batch_size: int = 10, concurrency: int = CONCURRENCY) -> None:
        self._running += [self._threads.submit(self._poll, program, batch_size) for _ in range(concurrency)]

    def deploy(self, release: Program | None = None) -> None:
        """Gives the next batches to new sandboxes. The old ones stay frozen with their connections, as in Lambda."""
        self._release = release or self._release
        self._deploys += 1

    def wait_until(self, condition: Callable[[], bool], seconds: float = 1800) -> None:
        deadline = time.monotonic() + seconds
        while not condition():
            for ended in filter(Future.done, self._running):
                ended.result()
            if time.monotonic() > deadline:
                states = self.rows("select status, attempt_count, last_error, count(*) from jobs group by 1, 2, 3")
                raise Failed(f"the day has not ended after {seconds} s: {states}. The logs are in {self.folder}")
            time.sleep(1)

    def finish(self) -> None:
        self.wait_until(lambda: not len(self.queue) and not self.count("finished_at is null"))

    def close(self) -> None:
        self._is_over.set()
        while not all(map(Future.done, self._running)):
            for function in self._functions:
                function.close()
            time.sleep(0.1)
        for function in self._functions:
            function.close()

    def _function(self, program: Program) -> Function:
        settings = {
            "FUNCTION_TIMEOUT_SECONDS": str(self._timeout_s),
            "VISIBILITY_TIMEOUT_SECONDS": str(self._visibility_s),
            "RECONCILER_DELAY_SECONDS": str(max(300, self._visibility_s + 30)),
            "QUEUE_URLS": QUEUES,
            "DEAD_LETTER_QUEUE_URLS": QUEUES,
            "RELAY_LINGER_SECONDS": "0",
            "OUTAGE_FILE": str(self.outage),
            "TMPDIR": str(self.folder),
            **program.settings,
        }
        log = self.folder / f"{settings['TAILCAR_FUNCTION']}-{uuid.uuid4()}.log"
        self._functions.append(function := Function(program.path, self.url, settings, self.queue.respond, program.arguments, log))
        return function

    def _repeat(self, program: Program, pause_s: float) -> None:
        with closing(self._function(program)) as function:
            while not self._is_over.wait(pause_s):
                function.invoke({})

    def _poll(self, program: Program, batch_size: int) -> None:
        while not self._is_over.is_set():
            deploys, sandbox = self._deploys, self._function(self._release or program)
            sandbox.wait_until_ready()
            self.sandboxes += 1
            while not self._is_over.wait(0.05) and deploys == self._deploys:
                if self.replaces_dead_sandboxes and sandbox.has_ended():
                    break
                if not (records := self.queue.receive(batch_size)):
                    continue
                if self._happens(0.1):  # Lambda throttles the invocation, and tries it again later.
                    time.sleep(self._timeout_s / 4)
                self._deliver(records, sandbox)
                if self._happens(0.1):  # Lambda replaces the sandbox.
                    sandbox.close()
                    break

    def _deliver(self, records: list[dict[str, Any]], sandbox: Function) -> None:
        began = time.monotonic()
        sandbox.thaw()
        try:
            with throttled(sandbox.pid, MEMORY_MB):
                kept = {each["itemIdentifier"] for each in sandbox.invoke({"Records": records})["batchItemFailures"]}
                sandbox.wait_until_ready()
        except Failed:
            kept = {record["messageId"] for record in records}
            sandbox.close()
        sandbox.freeze()
        self.billed_s.append(time.monotonic() - began)
        self.queue.delete({record["messageId"] for record in records} - kept)

    def _happens(self, chance: float) -> bool:
        return self._disorder is not None and self._disorder.random() < chance
