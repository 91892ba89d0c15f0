"""Compares a worker that sends integration events with the stack's relay, and measures what sending costs the worker's jobs."""

import json
import os
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from statistics import median

from pg8000.native import Connection

from tools.stack.paths import HOME
from tools.stack.say import Failed

from ..function import Function
from ..loopback import serve
from ..tables import table
from .sandbox import DESTINATIONS, sqs

ROUNDS = 5
BACKLOG, KEYS = 10_000, 500
EVENTS_A_SECOND = 170
QUEUE = "announcements.fifo"
"""The event queue of the system tests' worker, which is the program `subject`."""

PUBLISH = """select tailcar_publish(:queue, repeat('x', 200), ordering_key => ((:first::integer + n) % :keys::integer)::text)
               from generate_series(1, :events::integer) as n"""
ENQUEUE = """select tailcar_enqueue_job('call', '{"milliseconds": 0}', destination => 'news')
               from generate_series(1, :jobs::integer)"""
SENT_RATE = "select count(*) / date_part('epoch', max(published_at) - min(published_at)) from integration_event"
JOB_RATE = "select count(*) / date_part('epoch', max(finished_at) - min(finished_at)) from job_success"
UNSENT = "select from integration_event where status = 'NEW' and destination = :queue limit 1"
UNFINISHED = "select from outbox limit 1"


class Comparison:
    def __init__(self, db: Connection, url: str, programs: Path) -> None:
        self._db, self._url, self._programs = db, url, programs
        self._sqs = serve(lambda _, body: ({}, sqs(body)))

    def run(self) -> None:
        rows = [
            self._row("events a second: a worker, and the relay", self._worker_sends, self._relay_sends),
            self._row(
                f"jobs a second: while sending {EVENTS_A_SECOND} events a second, and not",
                lambda: self._worker_runs_jobs(sends=True),
                lambda: self._worker_runs_jobs(sends=False),
            ),
        ]
        table(["", "first", "second", f"ratio in {ROUNDS} rounds"], rows)

    def _row(self, name: str, first: Callable[[], float], second: Callable[[], float]) -> list[object]:
        """The two take turns, so that other load on the machine affects both."""
        rounds = [(first(), second()) for _ in range(ROUNDS)]
        ratios = sorted(one / other for one, other in rounds)
        rates = [f"{median(side):,.0f}" for side in zip(*rounds, strict=True)]
        return [name, *rates, f"{median(ratios):.2f} ({ratios[0]:.2f} to {ratios[-1]:.2f})"]

    def _relay_sends(self) -> float:
        settings = {
            "QUEUE_URLS": json.dumps({name: f"http://127.0.0.1/0/{name}" for name in DESTINATIONS}),
            "EVENT_QUEUE_ARNS": f"arn:aws:sqs:us-east-1:0:{QUEUE}",
            "RELAY_LINGER_SECONDS": "0",
        }
        self._reset()
        self._publish(0, BACKLOG)
        with closing(Function(self._programs / "relay", self._url, settings, sqs)) as relay:
            relay.invoke({})
        return float(self._db.run(SENT_RATE)[0][0])

    def _worker_sends(self) -> float:
        self._reset()
        self._publish(0, BACKLOG)
        with self._worker() as worker:
            while self._db.run(UNSENT, queue=QUEUE) and worker.poll() is None:
                time.sleep(0.2)
        return float(self._db.run(SENT_RATE)[0][0])

    def _worker_runs_jobs(self, sends: bool) -> float:
        """The events are published in either case, so that the writer's own cost is on both sides."""
        self._reset()
        self._db.run(ENQUEUE, jobs=BACKLOG)
        with self._worker(sends) as worker:
            began, published = time.monotonic(), 0
            while worker.poll() is None and (published % 20 or self._db.run(UNFINISHED)):
                time.sleep(max(0, began + published / EVENTS_A_SECOND - time.monotonic()))
                self._publish(published, 1)
                published += 1
        return float(self._db.run(JOB_RATE)[0][0])

    def _reset(self) -> None:
        self._db.run("truncate job, integration_event, lane cascade")

    def _publish(self, first: int, events: int) -> None:
        self._db.run(PUBLISH, queue=QUEUE, first=first, events=events, keys=KEYS)

    @contextmanager
    def _worker(self, sends: bool = True) -> Iterator[subprocess.Popen[bytes]]:
        variables = {
            "AWS_REGION": "us-east-1",
            "AWS_ACCESS_KEY_ID": "none",
            "AWS_SECRET_ACCESS_KEY": "none",
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_ENDPOINT_URL": f"http://{self._sqs}",
            "DATABASE_URL": f"{self._url}?sslmode=disable",
            "RUST_LOG": "warn",
            "SUBJECT_CALLS": os.devnull,
            "SUBJECT_LEASE": "30",
        } | ({"SUBJECT_SEND_TO": f"http://{self._sqs}/0/{QUEUE}"} if sends else {})
        with (HOME / "logs/bench-worker.log").open("w") as log:
            worker = subprocess.Popen([self._programs / "subject"], env=variables, stdout=log, stderr=log)
        try:
            yield worker
        finally:
            worker.terminate()
        if worker.wait() != 0:
            raise Failed(f"the worker failed; see {log.name}")
