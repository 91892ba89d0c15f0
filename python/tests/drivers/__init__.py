"""The tests' job type, and a module for each driver. A process imports only its own, since both ORMs take over a second.

With LIBPQ=psycopg2 the library and Django do not find psycopg 3.
"""

import os
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from importlib import import_module
from typing import Any

import psycopg
import tailcar
from tailcar._libpq import libpq

LIBPQ = os.environ.get("LIBPQ", "psycopg")


@dataclass
class Work:
    name: str = ""


WORK = tailcar.JobType("work", Work)


@dataclass
class Driver:
    pipeline: Callable
    write: Callable
    """Writes a job's effect, through the ORM if there is one."""
    execute: Callable
    cursor: Callable = lambda db: db.cursor()

    def value(self, db: Any, sql: str) -> Any:
        cursor = self.cursor(db)
        cursor.execute(sql)
        return cursor.fetchone()[0]


def load(name: str) -> Driver:
    return import_module(f"drivers.with_{name}").DRIVER


@contextmanager
def choosing_libpq() -> Iterator[None]:
    sys.modules["psycopg"] = psycopg if LIBPQ == "psycopg" else None
    yield
    sys.modules["psycopg"] = psycopg


with choosing_libpq():
    assert libpq().__name__ == LIBPQ
