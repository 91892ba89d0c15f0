"""Runs the pipeline of a module's source in one process of each host, until all its jobs have finished."""

import sys

from subject import until

HOSTS = ["worker", "worker with threads", "lambda", "lambda with threads"]
FINISHED = "select every(finished_at is not null) from tailcar_outbox.jobs"
DUE = """update tailcar_outbox.outbox set next_attempt_at = now()
          where job_id in (select job_id from tailcar_outbox.outbox where status = 'RETRY' for no key update skip locked)"""
FAILURES = "select array(select split_part(error, e'\\n', 1) from tailcar_outbox.job_failure order by 1)"

# Stands for the relay, SQS and Lambda's runtime. All destinations' consumers share the process, and each gets whole batches.
# It exits once no job is due, unless STAYS is set.
LAMBDA = """
import functools, itertools, logging, os, runpy, time, types, psycopg
logging.basicConfig(level="INFO")
consumer = functools.cache(lambda name: os.environ.update(TAILCAR_FUNCTION=name) or runpy.run_module("tailcar.function")["handler"])
db = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)
due = "update tailcar_outbox.outbox set next_attempt_at = now() where status = 'RETRY'"
send = "update tailcar_outbox.outbox set sent_at = now(), send_at = null where sent_at is null and not is_parked"
send += " and (status <> 'SLEEPING' or send_at <= now())"
body = "tailcar_outbox.tailcar_message(1, job_type, job_id, redrive_generation)"
release = "select tailcar_outbox.tailcar_admit(destination) from tailcar_outbox.job_waiting"
release += "; select tailcar_outbox.tailcar_admit(destination) from tailcar_outbox.job_part_note where is_signal"
# A group that has just been served asks for another look shortly.
parked = "(select distinct destination from tailcar_outbox.outbox where is_parked) p, tailcar_outbox.tailcar_admit(destination)"
release += f"; select pg_sleep_for(wait) from {parked} where wait < '200 ms'; select from {parked}"
read = lambda: db.execute(f"{due}; {release}") and sorted(db.execute(f"{send} returning destination, sequence, job_id, {body}"))
while (rows := read()) or os.environ.get("STAYS"):
    time.sleep(0 if rows else 0.02)
    for destination, batch in itertools.groupby(rows, lambda row: row[0]):
        records = [{"messageId": job_id, "body": body} for _, _, job_id, body in batch]
        consumer(f"{destination}-consumer")({"Records": records}, types.SimpleNamespace(get_remaining_time_in_millis=lambda: 90000))
"""
SIDE_BY_SIDE = """
for each in {each.job_type.destination for each in pipeline._handlers.values()}:
    pipeline.batch_concurrency(each, 10)
"""


class Host:
    def __init__(self, name, outbox, start, folder):
        self.name, self._outbox, self._start, self._folder = name, outbox, start, folder
        self.at_once = 10 if "threads" in name else 1

    def start(self, source, *flags, processes=1, **variables):
        if self.at_once > 1:
            source += SIDE_BY_SIDE
            # A worker keeps one thread free for other destinations.
            flags = ("--threads=11", *flags)
        (self._folder / "jobs.py").write_text(source)
        variables |= {"cwd": self._folder, "AT_ONCE": str(self.at_once)}
        if "lambda" in self.name:
            return self._start(sys.executable, "-c", LAMBDA, TAILCAR_APP="jobs:pipeline", LEASE_MARGIN_SECONDS="1", **variables)
        command = ["run", "jobs"] if self.name == "local run" else ["worker", "jobs", f"--processes={processes}", *flags]
        return self._start("tailcar", *command, **variables)

    def run(self, source, *flags, **options):
        """Returns the host's process, which may still be running."""
        process = self.start(source, *flags, **options)
        if "lambda" in self.name:
            process.wait(90)
        else:
            until(lambda: process.poll() is not None or (self._outbox.db.execute(DUE) and self._outbox.value(FINISHED)), 90)
        return process

    def statuses(self):
        return dict(self._outbox.db.execute("select status, count(*) from tailcar_outbox.jobs group by 1").fetchall())

    def failures(self):
        return self._outbox.value(FAILURES)

    def log(self):
        return (self._folder / "log").read_text()
