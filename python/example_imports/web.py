"""The routes. The customer chooses the name of an import or export, so a repeated request starts nothing."""

import csv
import io
import os
import secrets
from datetime import timedelta
from typing import Annotated, Any

import jobs
import psycopg
import tailcar
from fastapi import Body, FastAPI, HTTPException, Query

app = FastAPI()

Wait = Annotated[float, Query(ge=0, le=60)]


def connect() -> jobs.Db:
    return psycopg.connect(os.environ["DATABASE_URL"])


def show(job_type: tailcar.JobType[Any, Any, Any], key: str, wait: float) -> dict[str, Any]:
    with connect() as db:
        if not (status := job_type.status(db, key, wait=timedelta(seconds=wait))):
            raise HTTPException(404)
    return {"state": status.state, "progress": status.progress, "result": status.result}


@app.put("/{customer}/imports/{name}")
def start_import(customer: str, name: str, body: Annotated[bytes, Body(media_type="text/csv")] = b"") -> None:
    try:
        rows = [(title, int(pages)) for title, pages in csv.reader(io.StringIO(body.decode()))]
        with connect() as db:
            jobs.start_import(db, customer, f"{customer}/{name}", rows)
    except ValueError:
        raise HTTPException(422, "each row must have a title and a number of pages") from None


@app.get("/{customer}/imports/{name}")
def show_import(customer: str, name: str, wait: Wait = 0) -> dict[str, Any]:
    return show(jobs.summary, f"{customer}/{name}", wait)


@app.delete("/{customer}/imports/{name}")
def cancel_import(customer: str, name: str) -> None:
    with connect() as db:
        jobs.summary.cancel_parts(db, f"{customer}/{name}")


@app.put("/{customer}/exports/{name}")
def start_export(customer: str, name: str) -> None:
    with connect() as db:
        jobs.export.enqueue(db, jobs.Customer(customer), key=f"{customer}/{name}")


@app.get("/{customer}/exports/{name}")
def show_export(customer: str, name: str, wait: Wait = 0) -> dict[str, Any]:
    return show(jobs.export, f"{customer}/{name}", wait)


@app.put("/{customer}/schedule")
def set_schedule(customer: str, cron: str, zone: str) -> None:
    with connect() as db:
        try:
            jobs.report.schedule(db, jobs.Customer(customer), key=customer, cron=cron, zone=zone)
        except tailcar.InvalidSchedule as error:
            raise HTTPException(422, str(error)) from None


@app.post("/reset")
def request_reset(email: str) -> None:
    with connect() as db:
        jobs.request_reset(db, email, secrets.token_urlsafe())
