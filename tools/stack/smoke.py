"""Tries a deployed stack with jobs that have no effect, and removes them again.

Calls only AWS, so the database need not be reachable from here: the operator function enqueues, shows and removes the jobs.
"""

import json
import time
import uuid
from datetime import datetime, timezone
from typing import Any

from . import aws, deploy
from .say import Failed, step

PAUSE_S = 3
PATIENCE_S = 900
"""The reconciler waits for five minutes, and then both it and the relay may take a minute to start."""

PURGE_S, LOCAL_PURGE_S = 100, 20
"""For so long the messages stay in the queue that is purged. SQS may take a minute to do it, the emulator does it at once."""

DEPTHS = ["ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible"]


def run(now, stack):
    """Prints the audit; returns whether something does not hold."""
    smoke = Smoke(now, stack)
    try:
        smoke.start()
        smoke.wait("Sending messages", lambda job: job["event"] == "PUBLISHED")
        smoke.purge()
        smoke.wait("Running the jobs, also those whose messages are lost", lambda job: job["finished_at"])
        smoke.deliver_again()
        smoke.sweep()
    finally:
        smoke.end()
    audit = smoke.audit()
    broken = sum(not holds for _, _, holds in audit)
    print(f"\n{stack} in {smoke.sqs.meta.region_name}, {datetime.now(timezone.utc):%F %R} UTC\n\n{table(audit)}\n")
    print(f"BROKEN: {broken} of these do not hold." if broken else "Nothing was lost, applied twice or left behind.")
    return broken > 0


def _message(inspected: dict[str, Any]) -> str:
    """The body that the relay sends for this job."""
    job, event = inspected["job"], inspected["events"][-1]
    names = {"event_id": event["event_id"], "event_type": job["job_type"], "job_id": job["job_id"]}
    return json.dumps({"version": 1, **names, "redrive_generation": event["redrive_generation"]})


class Smoke:

    def __init__(self, now, stack):
        self.now, deployed = now, deploy.describe(now, {}, stack)
        self.functions, self.queues, self.bucket = (deployed[name] for name in ("functions", "queues", "bucket"))
        if not {"operator", "sweeper"} <= set(self.functions):
            raise Failed(f"{stack} is not a stack of template.yaml: it has no operator or no sweeper")
        self.sqs, self.s3 = aws.client(now, "sqs"), aws.client(now, "s3")
        self.run = str(uuid.uuid4())
        self.key = f"artifacts/{self.run}"
        self.job_ids, self.jobs, self.repeated, self.is_swept, self.left = [], [], 0, False, None
        self.purged = next((name for name in reversed(self.queues) if self.is_empty(name)), None)

    def start(self):
        """Enqueues jobs for every destination, and leaves an object that nothing refers to."""
        late_s = LOCAL_PURGE_S if "aws" in self.now else PURGE_S
        more = {"destinations": list(self.queues), "late": self.purged, "late_seconds": late_s}
        self.job_ids = self.ask("start_smoke", run=self.run, **more)["job_ids"]
        self.s3.put_object(Bucket=self.bucket, Key=self.key, Body=b"left behind by make smoke")

    def purge(self):
        """Loses the messages of the jobs that are not due yet."""
        if self.purged:
            self.sqs.purge_queue(QueueUrl=self.queues[self.purged])

    def deliver_again(self):
        """Gives the consumers every message a second time. A job that is done again has another end."""
        for destination in self.queues:
            bodies = [job["body"] for job in self.jobs if job["destination"] == destination]
            records = [{"messageId": str(position), "body": body} for position, body in enumerate(bodies)]
            self.invoke(f"{destination}-consumer", {"Records": records})
        before, self.jobs = [job["finished_at"] for job in self.jobs], self.look()
        self.repeated = sum(end not in (None, job["finished_at"]) for end, job in zip(before, self.jobs))

    def sweep(self):
        self.invoke("sweeper", {})
        self.is_swept = not self.s3.list_objects_v2(Bucket=self.bucket, Prefix=self.key)["KeyCount"]

    def end(self):
        """Removes the finished jobs, and all versions of the object. The janitor removes others when they are old."""
        self.left = self.ask("end_smoke", run=self.run, job_ids=self.job_ids)["left"]
        versions = self.s3.list_object_versions(Bucket=self.bucket, Prefix=self.key)
        for version in versions.get("Versions", []) + versions.get("DeleteMarkers", []):
            self.s3.delete_object(Bucket=self.bucket, Key=self.key, VersionId=version["VersionId"])

    def audit(self):
        """What was found, and whether it is as it should be."""
        committed, succeeded = len(self.job_ids), sum(job["status"] == "SUCCEEDED" for job in self.jobs)
        lost = committed - sum(job["finished_at"] is not None for job in self.jobs)
        late = [job["requeue_count"] > 0 for job in self.jobs if job["destination"] == self.purged]
        return [
            ("committed jobs = succeeded", f"{committed} = {succeeded}", committed == succeeded > 0),
            ("purged messages sent again", f"{sum(late)} of {len(late)}" if late else "skipped: no queue was empty", all(late)),
            ("lost", lost, lost == 0),
            ("applied twice, after a second delivery", self.repeated, self.repeated == 0),
            ("orphan object deleted by the sweeper", "yes" if self.is_swept else "no", self.is_swept),
            ("rows left behind", self.left, self.left == 0),
        ]

    def wait(self, title, holds):
        """Waits until `holds` for each job, or until it should have."""
        deadline = time.monotonic() + PATIENCE_S
        with step(title) as running:
            running.total = len(self.job_ids)
            while running.done < running.total and time.monotonic() < deadline:
                time.sleep(PAUSE_S)
                self.jobs = self.look()
                running.done = len(list(filter(holds, self.jobs)))
                if any(job["event"] == "NEW" for job in self.jobs):  # not every profile has the relay running all the time
                    aws.client(self.now, "lambda").invoke(FunctionName=self.functions["relay"], InvocationType="Event")

    def look(self):
        """The jobs as they are now, each with its message."""
        found = self.ask("inspect", job_ids=self.job_ids)["jobs"]
        return [{**each["job"], "event": each["events"][-1]["status"], "body": _message(each)} for each in found]

    def is_empty(self, destination):
        depths = self.sqs.get_queue_attributes(QueueUrl=self.queues[destination], AttributeNames=DEPTHS)["Attributes"]
        return not any(map(int, depths.values()))

    def ask(self, action, **more):
        return json.loads(self.invoke("operator", {"action": action, **more}))

    def invoke(self, function, event):
        return aws.invoke_or_fail(self.now, self.functions[function], event)


def table(audit):
    rows = [("audit", "found", ""), *((what, str(found), "holds" if holds else "BROKEN") for what, found, holds in audit)]
    widths = [max(map(len, column)) for column in zip(*rows)]
    header, *lines = [f" {what:<{widths[0]}}  {found:>{widths[1]}}  {holds:>{widths[2]}}" for what, found, holds in rows]
    return "\n".join([header, "─" * (len(header) + 1), *lines])
