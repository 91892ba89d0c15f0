"""The guide's services, with real queues, topics and buckets of the emulator."""

import json
import subprocess
import time

import pytest

from tools.stack import aws
from tools.stack.say import Failed

from .services import UNFINISHED, Queue, kill, until

pytestmark = pytest.mark.slow

EVENTS, ORDERS = 1000, 40
TRACE = f"00-{'a' * 32}-{'b' * 16}-01"
OUTAGE_S = 6
# Four writers change the same orders, commit late, and roll every eleventh change back.
WRITERS = f"""
import os, random, sys, time, psycopg, shop, tailcar
from concurrent.futures import ThreadPoolExecutor

def write(seed):
    dice = random.Random(seed)
    with psycopg.connect(os.environ["DATABASE_URL"]) as db:
        for number in range(int(sys.argv[1]) // 40 * 11):
            shop.set_state(db, dice.randint(1, {ORDERS}), "paid")
            time.sleep(dice.random() / 20)
            db.commit() if number % 11 else db.rollback()

tailcar.trace_with(lambda: "{TRACE}")
list(ThreadPoolExecutor(4).map(write, range(4)))
"""
OUT_OF_ORDER = "(select *, row_number() over (partition by order_id order by position) from history) h where version <> row_number"
SENT = "tailcar_outbox.integration_event where status = 'PUBLISHED'"
UNSENT = "tailcar_outbox.integration_event where status = 'NEW'"


def start_worker(service, queue, url, *more):
    return service.start("tailcar", "worker", service.module, "--processes=2", "--lease=5", f"--receive-from={queue}={url}", *more)


def test_each_event_is_applied_once_and_in_order_despite_repeats_kills_and_an_outage(servers, service):
    shop, billing, shipping = service("shop", "shop"), service("billing", "subscriber"), service("shipping", "subscriber")
    to_billing, to_shipping = Queue(servers.now, "billing.fifo"), Queue(servers.now, "shipping.fifo")
    shop.deploy(BillingFifoQueueArn=to_billing.arn, ShippingFifoQueueArn=to_shipping.arn)
    shipping.deploy(OrdersFifoQueueArn=to_shipping.arn)
    shop.rows(f"insert into purchase (id) select generate_series(1, {ORDERS})")

    writers = shop.start("python", "-c", WRITERS, str(EVENTS))

    def busy_worker(table):
        enough, worker = min(billing.count(table) + 1, EVENTS), start_worker(billing, "orders.fifo", to_billing.url)
        shop.relay()
        until(lambda: billing.count(table) >= enough or shop.relay())
        return worker

    for table in ("tailcar_outbox.job", "history", "tailcar_outbox.job"):
        kill(busy_worker(table))
    busy_worker("tailcar_outbox.job")
    # Each event that was sent so far is sent again, in a way that SQS does not take for a repeat.
    shop.rows("update tailcar_outbox.integration_event set status = 'NEW', published_at = null, send_round = send_round + 1")
    for is_available in (False, True):
        billing.set_available(is_available)
        shipping.set_available(is_available)
        shop.relay()
        shop.relay()
    assert writers.wait() == 0
    until(lambda: shop.relay() or not shop.count(UNSENT))
    until(lambda: shipping.relay() or (to_shipping.is_empty() and not shipping.count(UNFINISHED)))
    until(lambda: to_billing.is_empty() and not billing.count(UNFINISHED))

    for subscriber in (billing, shipping):
        assert (subscriber.count("history"), subscriber.count(OUT_OF_ORDER)) == (EVENTS, 0)
        assert subscriber.rows("select distinct trace_header from tailcar_outbox.tailcar_job_detail") == [[TRACE]]
    events = json.loads(shop.run("tailcar", "events", "--stack=shop", "--destination=billing.fifo", "--all"))["events"]
    assert [event["state"] for event in events] == ["sent"] * EVENTS


def test_workers_apply_each_event_once_and_in_order_despite_kills_an_outage_and_a_deploy(servers, service):
    shop, billing, shipping = service("shop", "shop"), service("billing", "subscriber"), service("shipping", "subscriber")
    queues = {billing: Queue(servers.now, "billing.fifo"), shipping: Queue(servers.now, "shipping.fifo")}
    send_to = [f"--send-to={each.name}.fifo={queue.url}" for each, queue in queues.items()]
    shop.rows(f"insert into purchase (id) select generate_series(1, {ORDERS})")

    def start(each):
        if each is shop:
            return shop.start("tailcar", "worker", "shop", "--processes=1", "--lease=5", *send_to)
        return start_worker(each, "orders.fifo", queues[each].url)

    def write_a_fifth():
        """Returns the writers once the first of their events has been sent."""
        sent, writers = shop.count(SENT), shop.start("python", "-c", WRITERS, str(EVENTS // 5))
        until(lambda: shop.count(SENT) > sent)
        return writers

    workers = {each: start(each) for each in (shop, billing, shipping)}
    for is_rolling in (False, True, False, True):
        writers = write_a_fifth()
        for each, old in workers.items():
            workers[each] = start(each)
            if is_rolling:
                until(lambda each=each: each.count(f"tailcar_outbox.tailcar_worker where pid = {workers[each].pid}"))
                old.terminate()
                assert old.wait() == 0
            kill(old)
        assert writers.wait() == 0
    assert write_a_fifth().wait() == 0
    # Each event is sent again, in a way that SQS does not take for a repeat, and all three databases go down meanwhile.
    until(lambda: not shop.count(UNSENT))
    shop.rows("update tailcar_outbox.integration_event set status = 'NEW', published_at = null, send_round = send_round + 1")
    for is_available in (False, True):
        for each in workers:
            each.set_available(is_available)
        time.sleep(0 if is_available else OUTAGE_S)

    until(lambda: not shop.count(UNSENT))
    for subscriber, queue in queues.items():
        until(lambda subscriber=subscriber, queue=queue: queue.is_empty() and not subscriber.count(UNFINISHED))
        assert (subscriber.count("history"), subscriber.count(OUT_OF_ORDER)) == (EVENTS, 0)
    assert shop.count("tailcar_outbox.lane where relayed_at is not null") == 0
    assert [worker.poll() for worker in workers.values()] == [None] * 3


def test_receiver_that_stores_nothing_fails_its_invocation_and_stores_the_message_later(servers, service):
    files, queue = service("files", "uploads"), Queue(servers.now, "uploads")
    files.deploy(UploadsQueueArn=queue.arn)
    record = {"messageId": "1", "body": "{}", "attributes": {"SentTimestamp": "1767225607000"}, "eventSourceARN": queue.arn}

    files.rows("alter table tailcar_outbox.job add constraint rejects check (job_type <> 'uploaded')")
    with pytest.raises(Failed, match="failed to store any messages from uploads"):
        aws.invoke_or_fail(servers.now, "files-receiver", {"Records": [record]})
    assert "Cannot receive from queue uploads" in files.run("tailcar", "--database", "status")

    files.rows("alter table tailcar_outbox.job drop constraint rejects")
    assert json.loads(aws.invoke_or_fail(servers.now, "files-receiver", {"Records": [record]})) == {"batchItemFailures": []}
    assert files.rows("select payload ->> 'sent_at' from tailcar_outbox.job") == [["2026-01-01T00:00:07Z"]]


@pytest.mark.parametrize("host", ["stack", "worker"])
def test_messages_of_s3_sns_and_eventbridge_become_jobs(servers, service, host):
    files = service("files", "uploads")
    queue = Queue(servers.now, "uploads")
    if host == "stack":
        with pytest.raises(Failed, match="one of the stack's own queues"):
            files.deploy(UploadsQueueArn=queue.arn.replace("uploads", "files-uploaded"))
        files.deploy(UploadsQueueArn=queue.arn)
        misled = start_worker(files, "uploads", queue.url.replace("uploads", "files-uploaded"))
        until(lambda: "one of the stack's own queues" in files.run("tailcar", "--database", "status"))
        kill(misled)
    else:
        misled = start_worker(files, "uploads", f"{queue.url}-misspelt")
        until(lambda: "Cannot receive from queue uploads" in files.run("tailcar", "status"))
        kill(misled)
        start_worker(files, "uploads", queue.url, f"--receive-from=rolled-back={queue.url}-2")

    send_one_of_each(servers.now, queue)

    def is_done():
        if host == "stack":
            files.relay()
        return files.count("file") and queue.is_empty() and not files.count(UNFINISHED)

    until(is_done)
    assert files.rows("select key, size from file") == [["day=1/a b+é.csv", 3]]
    jobs = """select split_part(job_key, ':', 2), coalesce(dead_reason, status), payload -> 'attributes' ->> 'mark'
                from tailcar_outbox.jobs where payload::text not like '%s3:TestEvent%' order by 1, 2"""
    assert files.rows(jobs) == [
        ["eventbridge", "UNKNOWN_EVENT", None],
        ["s3", "SUCCEEDED", None],
        ["sns", "UNKNOWN_EVENT", "text"],
        ["sqs", "BAD_PAYLOAD", "AP8="],
        ["sqs", "UNKNOWN_EVENT", "text"],
        ["sqs", "UNSTORABLE", None],
    ]
    facts = "select payload ->> 'topic', payload ->> 'subject' from tailcar_outbox.job where job_key like 'uploads:sns:%'"
    assert [(topic.rpartition(":")[2], subject) for topic, subject in files.rows(facts)] == [("false", "Hello")]
    assert files.count("tailcar_outbox.job where payload ? 'body' and not payload ? 'sent_at'") == 0
    found = json.loads(files.run("tailcar", "--database", "jobs", "--contains=ada@example.com", "--all"))
    assert [job["state"] for job in found["jobs"]] == ["dead"]

    def causes():
        command = ["tailcar", "--database", "dead"]
        return subprocess.run(command, env=files.variables, stdout=subprocess.PIPE, text=True, check=False).stdout

    assert "quarantined under the job's id" in causes()
    unstorable = found["jobs"][0]["job_id"]
    assert files.rows(f"select length(body) from tailcar_outbox.quarantined_message where message_id = '{unstorable}'") == [[2**20]]
    files.run("tailcar", "--database", "dismiss", unstorable, "--why=applied by hand", "--yes")
    assert "UNSTORABLE" not in causes()


def send_one_of_each(now, queue):
    s3, sns, bus = (aws.client(now, name) for name in ("s3", "sns", "events"))
    queue.allow_aws_services()

    binary = {"mark": {"DataType": "Binary", "BinaryValue": b"\0\xff"}}
    queue.sqs.send_message(QueueUrl=queue.url, MessageBody='"' * 1_000_000, MessageAttributes=binary)
    queue.sqs.send_message(QueueUrl=queue.url, MessageBody="ada@example.com".ljust(2**20, '"'))
    for is_raw in ("true", "false"):
        topic = sns.create_topic(Name=is_raw)["TopicArn"]
        sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=queue.arn, Attributes={"RawMessageDelivery": is_raw})
        mark = {"mark": {"DataType": "String", "StringValue": "text"}}
        sns.publish(TopicArn=topic, Subject="Hello", Message="{}", MessageAttributes=mark)
    queue.subscribe_to_bus("shop")
    bus.put_events(Entries=[{"Source": "shop", "DetailType": "Placed", "Detail": "{}"}])
    s3.create_bucket(Bucket="uploads")
    notifications = {"QueueConfigurations": [{"QueueArn": queue.arn, "Events": ["s3:ObjectCreated:*"]}]}
    s3.put_bucket_notification_configuration(Bucket="uploads", NotificationConfiguration=notifications)
    s3.put_object(Bucket="uploads", Key="day=1/a b+é.csv", Body=b"1,2")
