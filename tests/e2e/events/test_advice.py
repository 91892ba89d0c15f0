"""A reader who follows the manual's recipes and advice applies each event once. The subscribers are stacks."""

import json
import re
import subprocess
import uuid

import pytest

from tools.stack import aws
from tools.stack.paths import PROJECT
from tools.stack.python import environment
from tools.stack.walk import BLOCK

from .services import UNFINISHED, Queue, until

pytestmark = pytest.mark.slow

GUIDE = (PROJECT / "docs/events.md").read_text()
RECIPES = BLOCK.findall((PROJECT / "docs/jobs/recipes.md").read_text())
# The module `service` of the recipes. The response to each first call is lost, so every event is sent twice.
REPEATING_CLIENTS = """
import datetime, pathlib, types, boto3, tailcar

# A file, since the retry may run in another process.
lost = pathlib.Path(__file__).with_name("lost")

def losing_first_response(call):
    def send(**request):
        response = call(**request)
        if not lost.exists():
            lost.touch()
            raise tailcar.Retry(after=datetime.timedelta(0))
        return response
    return send

sns = types.SimpleNamespace(publish=losing_first_response(boto3.client("sns").publish))
events = types.SimpleNamespace(put_events=losing_first_response(boto3.client("events").put_events))
"""
HISTORY = "select array_agg(version order by position)::text from history group by order_id order by order_id"


def announce_from_two_regions(service, enqueue, topic=""):
    """Each region has a database of its own, and enqueues a job with the same key."""
    for region in ("east", "west"):
        shop = service(region, "recipes")
        settings = f"DATABASE_LABEL = 'shop.{region}'\nTOPIC_ARN = FIFO_TOPIC_ARN = {topic!r}\n"
        (shop.folder / "service.py").write_text(REPEATING_CLIENTS + settings)
        (shop.folder / "recipes.py").write_text("\n".join(text for _, language, text in RECIPES if language == "python"))
        connect = "import os, psycopg; from recipes import *; db = psycopg.connect(os.environ['DATABASE_URL'])"
        shop.run("python", "-c", f"{connect}; {enqueue}; db.commit()")
        shop.start("tailcar", "worker", "recipes", "--processes=2")
        until(lambda shop=shop: not shop.count(UNFINISHED))
        assert shop.rows("select status, attempt_count from tailcar_outbox.jobs") == [["SUCCEEDED", 2]]


def work_off(stack, queue):
    until(lambda: stack.relay() or (queue.is_empty() and not stack.count(UNFINISHED)))


def send_change(queue, order_id, version, state="paid"):
    """Sends it as an outbox does whose last try was too long ago for SQS to recognise a repeat."""
    queue.sqs.send_message(
        QueueUrl=queue.url,
        MessageBody=json.dumps({"order_id": order_id, "version": version, "state": state}),
        MessageGroupId=str(order_id),
        MessageDeduplicationId=uuid.uuid4().hex,
        MessageAttributes={"tailcar_event_id": {"DataType": "String", "StringValue": f"{order_id}-{version}"}},
    )


@pytest.mark.parametrize(
    ("name", "enqueue"),
    [
        ("orders", "to_sns.enqueue(db, About(17), key='order:17')"),
        ("orders.fifo", "changed.enqueue(db, Changed(17, 'done'), key='upload:17', group='17')"),
    ],
    ids=["standard", "fifo"],
)
def test_topic_delivers_the_same_key_of_two_regions_once_each(servers, service, name, enqueue):
    subscriber, queue, sns = service("billing", "subscriber"), Queue(servers.now, name), aws.client(servers.now, "sns")
    is_fifo = name.endswith(".fifo")
    subscriber.edit('"orders.fifo"', repr(name))
    subscriber.edit("astuple(job.payload.json(Change))", "[17, 1, job.payload.id]")
    subscriber.deploy(**{"OrdersFifoQueueArn" if is_fifo else "OrdersQueueArn": queue.arn})
    topic = sns.create_topic(Name=name, Attributes={"FifoTopic": "true"} if is_fifo else {})["TopicArn"]
    queue.allow_aws_services()
    sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=queue.arn)

    announce_from_two_regions(service, enqueue, topic)

    work_off(subscriber, queue)
    assert subscriber.rows("select split_part(state, ':', 1) from history order by 1") == [["shop.east"], ["shop.west"]]


def test_guard_applies_the_repeated_bus_events_of_two_regions_once_each(servers, service):
    subscriber, queue = service("billing", "bus"), Queue(servers.now, "bus")
    subscriber.deploy(BusQueueArn=queue.arn)
    queue.subscribe_to_bus("shop")

    announce_from_two_regions(service, "to_bus.enqueue(db, About(17), key='order:17')")

    until(lambda: subscriber.count("tailcar_outbox.job") == 4)
    work_off(subscriber, queue)
    assert subscriber.rows("select order_id from history") == [[17], [17]]


def test_upload_that_eventbridge_announces_is_recorded_under_its_key(servers, service):
    files, queue, s3 = service("files", "uploads"), Queue(servers.now, "uploads"), aws.client(servers.now, "s3")
    files.deploy(UploadsQueueArn=queue.arn)
    queue.subscribe_to_bus("aws.s3")
    s3.create_bucket(Bucket="uploads")
    s3.put_bucket_notification_configuration(Bucket="uploads", NotificationConfiguration={"EventBridgeConfiguration": {}})

    s3.put_object(Bucket="uploads", Key="a b+%20é.csv", Body=b"1,2")

    until(lambda: files.count("tailcar_outbox.job"))
    work_off(files, queue)
    assert files.rows("select key, size from file") == [["a b+%20é.csv", 3]]


def test_renamed_type_keeps_the_order_and_applies_no_repeat(servers, service):
    subscriber, queue = service("billing", "subscriber"), Queue(servers.now, "orders.fifo")
    guard = re.search(r"(?m)^    if not db.execute.*\n +return\n", GUIDE)[0].replace('event["event_id"]', "job.payload.id")
    subscriber.edit("def apply(job, db):\n", f"def apply(job, db):\n{guard}")
    subscriber.deploy(OrdersFifoQueueArn=queue.arn)
    for version in (1, 2, 3):
        send_change(queue, 17, version)
    until(lambda: subscriber.count(UNFINISHED) == 3)

    renamed = 'renamed = tailcar.JobType("order-changed", tailcar.ReceivedMessage, destination="changed")'
    subscriber.edit('pipeline.receive("orders.fifo", changed)', f'{renamed}\npipeline.receive("orders.fifo", renamed)')
    subscriber.edit("@pipeline.transaction(changed)", "@pipeline.transaction(changed)\n@pipeline.transaction(renamed)")
    subscriber.deploy(OrdersFifoQueueArn=queue.arn)
    for version in (4, 1, 5):
        send_change(queue, 17, version)
    until(lambda: subscriber.count("tailcar_outbox.job where job_type = 'order-changed'") == 3)

    work_off(subscriber, queue)
    assert subscriber.rows(HISTORY) == [["{1,2,3,4,5}"]]


def test_poison_message_keeps_its_place_when_it_is_redriven_and_can_be_skipped(servers, service):
    subscriber, queue = service("billing", "subscriber"), Queue(servers.now, "orders.fifo")
    subscriber.deploy(OrdersFifoQueueArn=queue.arn)
    for order_id in (17, 18):
        for version, state in enumerate(["placed", None, "shipped"], start=1):
            send_change(queue, order_id, version, state)
    dead = "tailcar_outbox.jobs where dead_reason = 'BAD_PAYLOAD'"
    until(lambda: subscriber.relay() or subscriber.count(dead) == 2)

    subscriber.edit("state: str", "state: str | None")
    subscriber.deploy(OrdersFifoQueueArn=queue.arn)
    [[to_redrive], [to_dismiss]] = subscriber.rows(f"select job_id from {dead} order by job_key")
    subscriber.run("tailcar", "redrive", to_redrive, "--stack=billing", "--why=the handler is fixed", "--yes")
    subscriber.run("tailcar", "dismiss", to_dismiss, "--stack=billing", "--why=not wanted", "--yes")

    work_off(subscriber, queue)
    assert subscriber.rows(HISTORY) == [["{1,2,3}"], ["{1,3}"]]


def test_each_command_in_an_alarm_s_email_runs_as_printed(servers, service):
    service("alarms", "uploads").deploy(UploadsQueueArn=Queue(servers.now, "alarms").arn)
    alarms = aws.client(servers.now, "cloudwatch").describe_alarms()["MetricAlarms"]
    commands = {line for alarm in alarms for line in re.findall(r"`(tailcar \w+ --stack alarms .*?)`", alarm["AlarmDescription"])}

    assert {line.split()[1] for line in commands} == {"dead", "quarantine", "status"}
    for line in commands:
        subprocess.run(line.split(), env=environment.variables() | servers.now["aws"], check=True)
