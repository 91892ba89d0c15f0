"""Measures what hanging calls and a provider's rate limit do to a destination with a new template, beside a plain consumer.

The cases run side by side, since they mostly wait.
"""

import json
import socket
import statistics
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from typing import Any, NamedTuple

from tools.stack import servers
from tools.stack.say import step

from ..days.day import NEW_CONCURRENCY, Day, Program, install, python, rust
from ..tables import table

HANGING, HEALTHY_SECONDS = 10, 600
BACKLOG, CALLS_A_SECOND = 300, 5
HANGS, HEALTHY, THROTTLED = {"wait": 3600.0}, {"wait": 0.05}, {"wait": 0.3}
PLAIN = rust("plain-consumer")


class Case(NamedTuple):
    name: str
    consumer: Program
    job_type: str = "call"
    attempts: int = 8

    @property
    def is_plain(self) -> bool:
        return self.consumer.settings["TAILCAR_FUNCTION"] == "plain-consumer"


def _python(name: str, job_type: str = "call", **settings: str) -> Case:
    return Case(name, python().with_settings(settings), job_type, attempts=48)


HANGING_CASES = [
    Case("Rust", rust()),
    _python("Python"),
    _python("Python with asyncio", "async-call", AT_ONCE="10"),
    Case("Rust, timeout of 10 s", rust(TYPE_TIMEOUT="10")),
    _python("Python, timeout of 10 s", TYPE_TIMEOUT="10"),
    _python("Python with asyncio, timeout of 10 s", "async-call", AT_ONCE="10", TYPE_TIMEOUT="10"),
    _python("Python with threads that ignore a timeout of 10 s", AT_ONCE="10", TYPE_TIMEOUT="10"),
    Case("plain consumer", PLAIN),
]
THROTTLED_CASES = [
    Case("Rust", rust()),
    Case("Rust, two jobs at once", rust(AT_ONCE="2")),
    _python("Python"),
    _python("Python with threads", AT_ONCE="10"),
    Case("Rust, one attempt", rust(), attempts=1),
    Case("Python, one attempt", python(), attempts=1),
    Case("plain consumer", PLAIN),
]


def run(words: list[str]) -> None:
    install()
    if not words or "hang" in words:
        head = [f"beside {HANGING} jobs that hang", f"done of {HEALTHY_SECONDS}", "median wait, s", "longest", "billed seconds"]
        _side_by_side(f"Running healthy jobs beside {HANGING} that hang", head, hanging, HANGING_CASES)
    if not words or "429" in words:
        head = [f"{BACKLOG} jobs behind a rate limit", "messages", "calls refused", "done after, s", "billed seconds"]
        _side_by_side("Running a backlog behind a provider that answers 429", head, throttled, THROTTLED_CASES)


def _side_by_side(title: str, head: list[str], measure: Callable[[Day, Case], list[object]], cases: list[Case]) -> None:
    def row(server: dict[str, Any], case: Case) -> list[object]:
        with closing(Day(server)) as day:
            return [case.name, *measure(day, case), round(sum(day.billed_s))]

    with servers.temporary(["postgres"]) as (now, _), step(title), ThreadPoolExecutor(len(cases)) as threads:
        rows = list(threads.map(lambda case: row(now["postgres"], case), cases))
    table(head, rows)


def hanging(day: Day, case: Case) -> list[object]:
    """One healthy job arrives each second. Its wait lasts until it is done, or else until the end."""
    _start(day, case)
    _send(day, case, HANGING, HANGS)
    began, sent_at = time.time(), []
    for second in range(1, HEALTHY_SECONDS + 1):
        time.sleep(max(began + second - time.time(), 0))
        sent_at.append(time.time())
        _send(day, case, 1, HEALTHY)
    time.sleep(1)
    if case.is_plain:
        first = {int(message): float(at) for message, at in sorted(day.logged("DONE"), key=lambda done: -float(done[1]))}
        done_at = [first.get(HANGING + number) for number in range(1, HEALTHY_SECONDS + 1)]
    else:
        ends = "select date_part('epoch', finished_at) from jobs where payload ->> 'wait' = '0.05' order by created_at"
        done_at = [at and float(at) for [at] in day.rows(ends)]
    waits = [(done or time.time()) - sent for sent, done in zip(sent_at, done_at, strict=True)]
    return [sum(map(bool, done_at)), f"{statistics.median(waits):.1f}", round(max(waits))]


def throttled(day: Day, case: Case) -> list[object]:
    """Tailcar's handlers return `busy` for a refused call. The plain consumer sleeps for a second, and repeats it."""
    with _provider() as address:
        _start(day, case._replace(consumer=case.consumer.with_settings({"PROVIDER": address})))
        began = time.monotonic()
        _send(day, case, BACKLOG, THROTTLED)
        # A job's duplicate message may outlast it by a whole visibility timeout.
        day.wait_until(lambda: not (len(day.queue) if case.is_plain else day.count("finished_at is null")))
        return [day.queue.sent, day.calls() - BACKLOG, round(time.monotonic() - began)]


def _start(day: Day, case: Case) -> None:
    if not case.is_plain:
        day.start_schedules()
    day.start_consumer(case.consumer, concurrency=NEW_CONCURRENCY)
    day.wait_until(lambda: day.sandboxes == NEW_CONCURRENCY)


def _send(day: Day, case: Case, jobs: int, work: dict[str, float]) -> None:
    if case.is_plain:
        day.queue.send([json.dumps(work)] * jobs)
    else:
        day.enqueue(jobs, case.job_type, work, case.attempts)


@contextmanager
def _provider() -> Iterator[str]:
    """Yields the address of a server that answers `y` to `CALLS_A_SECOND` calls within any second, and `n` to the others."""
    allowed_at = deque([0.0] * CALLS_A_SECOND, CALLS_A_SECOND)

    def answer(server: socket.socket) -> None:
        with suppress(OSError):
            while True:
                with server.accept()[0] as call:
                    if is_allowed := time.monotonic() - allowed_at[0] >= 1:
                        allowed_at.append(time.monotonic())
                    call.sendall(b"y" if is_allowed else b"n")

    with socket.create_server(("127.0.0.1", 0), backlog=100) as server:
        threading.Thread(target=answer, args=[server], daemon=True).start()
        yield f"127.0.0.1:{server.getsockname()[1]}"
