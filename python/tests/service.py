"""Stands for the reader's own code in docs/jobs/recipes.md. It writes down its calls, and fails where a recipe says that it may."""

import json
import os
import signal
from functools import partial
from types import SimpleNamespace

import psycopg
import tailcar

DATABASE_LABEL = "shop.eu-west-1"
TOPIC_ARN = "arn:aws:sns:eu-west-1:000000000000:orders"
FIFO_TOPIC_ARN = f"{TOPIC_ARN}.fifo"
connect = partial(psycopg.connect, os.environ["DATABASE_URL"])


def is_first(call):
    with connect() as db:
        db.execute("insert into effect (job_id) values (%s)", [call])
        return db.execute("select count(*) from effect where job_id = %s", [call]).fetchone() == (1,)


def index(document_id, _key):
    is_first(f"index {document_id}")


def mail(kind, _id, _key):
    is_first(kind)


def upload(upload_id, _key):
    if upload_id == 1:
        raise tailcar.Permanent("REFUSED")


def apply(db, event):
    db.execute("insert into effect (job_id) values (%s)", [f"webhook {event['try']}"])
    if event.get("freezes") and is_first("frozen"):
        for process in (os.getppid(), os.getpid()):
            os.kill(process, signal.SIGSTOP)


def publish(**request):
    """A FIFO topic needs both ids. It accepts the state "scanned", but its first response to that is lost."""
    event = json.loads(request["Message"])
    if request.get("MessageAttributes", {}).get("tailcar_event_id", {}).get("StringValue") != event["event_id"]:
        raise tailcar.Permanent("NO_EVENT_ID", "a subscriber could not recognise a repeat")
    if request["TopicArn"] == TOPIC_ARN:
        is_first(f"sns {event['order_id']}")
    elif is_first("{MessageGroupId} {MessageDeduplicationId} {state}".format(**request, **event)) and event["state"] == "scanned":
        raise TimeoutError


sns = SimpleNamespace(publish=publish)
events = SimpleNamespace(put_events=lambda Entries: {"Entries": [{"ErrorCode": "InternalFailure"} if is_first("bus") else {}]})
