"""Runs the tasks of task_app.py in one process of a worker, or of a function in Lambda."""

import sys
from dataclasses import dataclass

import tailcar
from subject import until
from worker_site import PRELOAD

# As Lambda's runtime does, it gives the root logger a handler and the template's level before the import.
LAMBDA = """
import logging, os, types, psycopg
logging.getLogger().addHandler(logging.StreamHandler())
logging.getLogger().setLevel("INFO")
from tailcar.function import handler
db = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)
due = "update tailcar_outbox.outbox set next_attempt_at = now() where status = 'RETRY'"
send = "update tailcar_outbox.outbox set sent_at = now(), send_at = null where sent_at is null and not is_parked"
body = "tailcar_outbox.tailcar_message(1, job_type, job_id, redrive_generation)"
while rows := db.execute(due) and sorted(db.execute(f"{send} returning sequence, job_id, {body}")):
    records = [{"messageId": job_id, "body": body} for _, job_id, body in rows]
    handler({"Records": records}, types.SimpleNamespace(get_remaining_time_in_millis=lambda: 45000))
"""
FUNCTION = {"TAILCAR_APP": "task_app:pipeline", "TAILCAR_FUNCTION": "default-consumer", "LEASE_MARGIN_SECONDS": "1"}


@dataclass
class Call:
    args: list
    kwargs: dict


class Tasks:
    def __init__(self, host, outbox, start, folder):
        self._host, self._outbox, self._start, self._folder = host, outbox, start, folder
        self._ids = []

    def add(self, name, source="", attempts=1, **given):
        job_type = tailcar.JobType(f"task_app.{name}", Call, destination="default", max_attempts=attempts)
        self._ids.append(job_type.enqueue(self._outbox.db, Call([source], given)).id)

    def run(self, *flags, **variables):
        """Returns the status of each job, once all have finished or the host has exited."""
        if self._host == "lambda":
            self._start(sys.executable, "-c", LAMBDA, **FUNCTION, **variables).wait(60)
        else:
            worker = self._start("tailcar", "worker", "task_app", *(flags or ["--processes=1", *PRELOAD]), **variables)
            finished = "select every(finished_at is not null) from tailcar_outbox.jobs"
            until(lambda: worker.poll() is not None or self._outbox.value(finished))
            if worker.poll() is None:
                worker.terminate()
                worker.wait(60)
        return [self._outbox.job(job_id).status for job_id in self._ids]

    def rows(self):
        return self._outbox.value("select array(select job_id from effect order by id)")

    def log(self):
        return (self._folder / "log").read_text()
