"""The twin of `bank.rs` in Python. `python bank.py NUMBER …` writes a job of each type for each number."""

import os
import sys
from dataclasses import dataclass
from datetime import timedelta

import psycopg
import tailcar

HOUR = timedelta(hours=1)


@dataclass
class Numbered:
    number: int


def record(job, db):
    insert = "insert into effect (worker, job_type, number) values (%s, %s, %s) returning (job_type, number) in (table trouble)"
    if db.execute(insert, [os.environ["WORKER"], job.job_type, job.payload.number]).fetchone()[0]:
        raise tailcar.Permanent("REFUSED", "on purpose")


TYPES = {name: tailcar.JobType(name, Numbered) for name in ("booking", "export", "index", "mail")}
pipeline = tailcar.Pipeline()
for job_type in TYPES.values():
    pipeline.transaction(job_type)(record)
pipeline.limit("booking", in_order=True)
pipeline.limit("export", group_rate=(3, HOUR))
pipeline.limit("index", latest=(HOUR, 2 * HOUR))

if __name__ == "__main__":
    with psycopg.connect(os.environ["DATABASE_URL"]) as db:
        for number in map(int, sys.argv[1:]):
            groups = {"booking": "odd" if number % 2 else "even", "export": "acme", "index": "statement"}
            for name, job_type in TYPES.items():
                job_type.enqueue(db, Numbered(number), key=str(number), group=groups.get(name))
            db.commit()
