"""The service's jobs, and the calls that start them. Each call joins its caller's transaction."""

from dataclasses import dataclass
from datetime import timedelta
from typing import Any

import outside
import psycopg
import tailcar

Db = psycopg.Connection[tuple[Any, ...]]

CHUNK_ROWS = 100

pipeline = tailcar.Pipeline()


@dataclass
class Customer:
    name: str


@dataclass
class Chunk:
    rows: list[tuple[str, int]]


@dataclass
class Totals:
    written: int
    refused: int
    cancelled: int


chunk = tailcar.JobType("chunk", Chunk, destination="imports")
summary = tailcar.JobType("summary", Customer, result=Totals)
pipeline.limit("imports", concurrency=2)


def start_import(db: Db, customer: str, key: str, rows: list[tuple[str, int]]) -> None:
    chunks = [rows[at : at + CHUNK_ROWS] for at in range(0, len(rows), CHUNK_ROWS)]
    parts = [chunk.job(Chunk(rows), group=customer, size=len(rows)) for rows in chunks]
    summary.enqueue(db, Customer(customer), key=key, parts=parts, dead_parts="count")


@pipeline.transaction(chunk, timeout=timedelta(seconds=30))
def write_chunk(job: tailcar.Job[Chunk], db: Db) -> None:
    for title, _ in job.payload.rows:
        outside.validate(title)
    db.cursor().executemany("insert into document values (%s, %s, %s)", [(job.group, *row) for row in job.payload.rows])


@pipeline.external(summary, timeout=timedelta(seconds=30))
def summarise(job: tailcar.Job[Customer]) -> Totals:
    assert job.parts
    outside.mail(job.payload.name, f"Your import has ended: {job.parts.succeeded} of {job.parts.total} chunks were written.")
    return Totals(job.parts.succeeded, job.parts.dead, job.parts.cancelled)


export = tailcar.JobType("export", Customer, checkpoint=int, result=str)


@pipeline.external(export, timeout=timedelta(seconds=30))
def write_export(job: tailcar.Job[Customer, int]) -> str | tailcar.Continue[int]:
    if (page := job.checkpoint or 0) == outside.PAGES:
        return f"/files/{job.id}.pdf"
    outside.render(job.payload.name, page, job.idempotency_key)
    return tailcar.Continue(page + 1, progress=(page + 1, outside.PAGES))


report = tailcar.JobType("report", Customer)


@pipeline.external(report, timeout=timedelta(seconds=30))
def send_report(job: tailcar.Job[Customer]) -> None:
    outside.mail(job.payload.name, f"Your report of {job.tick:%Y-%m-%d}")


@dataclass
class Reset:
    secret_id: int


reset = tailcar.JobType("reset", Reset, destination="urgent", max_age=timedelta(hours=1))
forget = tailcar.JobType("forget-reset", Reset, destination="urgent")
pipeline.on_failure(reset, forget)
pipeline.reserve("urgent", 1)


def request_reset(db: Db, email: str, token: str) -> None:
    [(secret_id,)] = db.execute("insert into reset_secret (email, token) values (%s, %s) returning id", [email, token])
    reset.enqueue(db, Reset(secret_id))


@pipeline.transaction(reset, timeout=timedelta(seconds=10))
def send_reset(job: tailcar.Job[Reset], db: Db) -> None:
    # The row is deleted last, so that a frozen worker holds no lock on it.
    for email, token in db.execute("select email, token from reset_secret where id = %s", [job.payload.secret_id]).fetchall():
        try:
            outside.mail(email, f"/reset/{token}")
        except Exception as error:
            # The error's text would be stored, and may quote the token.
            raise RuntimeError(type(error).__name__) from None
    forget_secret(job, db)


@pipeline.transaction(forget)
def forget_secret(job: tailcar.Job[Reset], db: Db) -> None:
    db.execute("delete from reset_secret where id = %s", [job.payload.secret_id])
