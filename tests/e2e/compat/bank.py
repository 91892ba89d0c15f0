"""The service in `programs/bank.rs` and `programs/bank.py`, whose workers need no AWS."""

import os
import subprocess
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from e2e.support.programs import interrupt, running, until
from tools.stack.python import environment

from .service import Service
from .workspace import TODAY

# No key prevents a second effect: only the claim does.
TABLES = """create table effect (place serial, worker text, job_type text, number int);
            create table trouble (job_type text, number int)"""
WAITING = {"booking REFUSED": 1, "booking queued": 1, "export queued": 2, "index queued": 5}
LEFT = WAITING | {"booking succeeded": 3, "export succeeded": 3, "mail succeeded": 5}
"""How many jobs a release leaves in each state: parked, blocked by a dead one, and debounced."""


class Bank(Service):
    WORKER = ("bank", "work", "rust")

    def enqueue(self, numbers: Iterable[int]) -> None:
        subprocess.check_call([TODAY.program("bank"), "enqueue", *map(str, numbers)], env=os.environ | self.variables)

    def leave_work_in_every_state(self) -> None:
        self.rows(f"{TABLES}; insert into trouble values ('booking', 1)")
        self.enqueue(range(5))
        with self.worker():
            until(lambda: self.states() == LEFT)

    def done(self, job_type: str) -> list[int]:
        """The numbers, in the order of their effects."""
        return [number for (number,) in self.rows(f"select number from effect where job_type = '{job_type}' order by place")]

    def accounts(self) -> list[list[int]]:
        booked = self.done("booking")
        return [[number for number in booked if number % 2 == rest] for rest in (0, 1)]

    def states(self) -> dict[str, int]:
        return dict(
            self.rows("select job_type || ' ' || coalesce(dead_reason, tailcar_job_state(job_id)), count(*) from jobs group by 1")
        )


class PythonBank(Bank):
    def enqueue(self, numbers: Iterable[int]) -> None:
        subprocess.check_call(["python", "bank.py", *map(str, numbers)], **self._options())

    @contextmanager
    def worker(self) -> Iterator[None]:
        with running([TODAY.program("tailcar"), "worker", "bank", "--processes=2"], **self._options()) as (process, _):
            yield
            interrupt(process)

    def _options(self) -> dict[str, Any]:
        return {"cwd": Path(__file__).with_name("programs"), "env": environment.variables() | self.variables | {"WORKER": "python"}}
