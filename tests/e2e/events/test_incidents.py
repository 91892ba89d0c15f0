"""An operator who does what Tailcar says repairs a stack's queues. Hours pass by moving timestamps."""

import json
import subprocess

import pytest

from e2e.support import emitted
from e2e.support.clock import elapse
from tools.stack import aws

from .services import UNFINISHED, Queue, until

pytestmark = pytest.mark.slow

DEAD = "tailcar_outbox.jobs where status = 'DEAD'"
BODY = "tailcar_outbox.tailcar_message(1, job_type, job_id, redrive_generation)"
EARLIER = "now() - interval '20 min'"
TWO_HOURS_PASS = elapse("2 h")
RECORD_UPLOAD = """select tailcar_outbox.tailcar_enqueue_job('uploaded', jsonb_build_object(
    'id', 'a', 'attributes', '{}'::jsonb, 'body', '{"Event": "s3:TestEvent"}'), destination => 'uploaded')"""


def run_schedules(stack):
    aws.invoke_or_fail(stack.now, f"{stack.name}-reconciler", {})
    stack.relay()


def tailcar(stack, *arguments):
    """Returns all that the operator reads, including warnings."""
    command = ["tailcar", *arguments, f"--stack={stack.name}"]
    return subprocess.check_output(command, env=stack.variables, stderr=subprocess.STDOUT, text=True)


def problems(stack):
    command = ["tailcar", "status", f"--stack={stack.name}"]
    status = subprocess.run(command, env=stack.variables, stdout=subprocess.PIPE, check=False)
    return {each["kind"]: each["advice"] for each in json.loads(status.stdout)["problems"]}


def gauge(stack, metric):
    monitor = f"{stack.name}-monitor"

    def values():
        lines = aws.follow(stack.now, monitor, still_wanted=lambda: False)
        return [point.value for line in lines for point in emitted.of_line(line) if point.metric == metric]

    known = len(values())
    aws.invoke_or_fail(stack.now, monitor, {})
    until(lambda: len(values()) > known)
    return max(values()[known:])


def received(queue):
    bodies = []
    while messages := queue.sqs.receive_message(QueueUrl=queue.url, MaxNumberOfMessages=10).get("Messages"):
        for message in messages:
            bodies.append(message["Body"])
            queue.sqs.delete_message(QueueUrl=queue.url, ReceiptHandle=message["ReceiptHandle"])
    return bodies


def test_events_of_a_removed_fifo_queue_arrive_in_order_although_the_older_ones_have_died(servers, service):
    shop, billing, shipping = service("shop", "shop"), Queue(servers.now, "billing.fifo"), Queue(servers.now, "shipping.fifo")

    def publish(body):
        return shop.rows(f"select tailcar_outbox.tailcar_publish('billing.fifo', '{body}', ordering_key => '17')")[0][0]

    shop.deploy(BillingFifoQueueArn=billing.arn, ShippingFifoQueueArn=shipping.arn)
    run_schedules(shop)
    shop.edit('["billing.fifo", "shipping.fifo"]', '["shipping.fifo"]')
    shop.deploy(ShippingFifoQueueArn=shipping.arn)
    publish("placed"), publish("paid")
    shop.rows(TWO_HOURS_PASS)
    until(lambda: run_schedules(shop) or shop.count(DEAD) == 2)
    waiting = publish("shipped")
    shop.rows(
        f"update tailcar_outbox.integration_event set created_at = {EARLIER}, next_attempt_at = {EARLIER} where status = 'NEW'"
    )

    advice = problems(shop)
    assert advice.keys() == {"stalled", "dead_jobs"}
    assert all("pause it before the deploy, and resume it after the redrive" in each for each in advice.values()), advice
    assert "pause it before the deploy" in tailcar(shop, "show", waiting)
    too_early = tailcar(shop, "redrive", "--destination=billing.fifo", "--dry-run")
    assert "No running pipeline declares billing.fifo" in too_early and "arrive out of order" in too_early

    tailcar(shop, "pause", "billing.fifo", "--until-resumed", "--why=it was removed by mistake")
    shop.edit('["shipping.fifo"]', '["billing.fifo", "shipping.fifo"]')
    shop.deploy(BillingFifoQueueArn=billing.arn, ShippingFifoQueueArn=shipping.arn)
    run_schedules(shop)
    assert "No running pipeline" not in tailcar(shop, "redrive", "--destination=billing.fifo", "--why=it is back", "--yes")
    tailcar(shop, "resume", "billing.fifo", "--why=it is back")

    until(lambda: run_schedules(shop) or not shop.count("tailcar_outbox.integration_event where status <> 'PUBLISHED'"))
    assert (received(billing), problems(shop)) == (["placed", "paid", "shipped"], {})


def test_jobs_of_a_misspelt_destination_run_after_a_copy_or_after_a_deploy_and_a_redrive(servers, service):
    files, queue = service("files", "uploads"), Queue(servers.now, "uploads")
    files.deploy(UploadsQueueArn=queue.arn)
    run_schedules(files)
    for _ in range(2):
        files.rows(RECORD_UPLOAD.replace("destination => 'uploaded'", "destination => 'uplodaed'"))
    files.rows(TWO_HOURS_PASS)
    until(lambda: run_schedules(files) or files.count(DEAD) == 2)
    [[to_copy], [to_redrive]] = files.rows(f"select job_id from {DEAD}")
    assert all(words in problems(files)["dead_jobs"] for words in ("Declare it, deploy and redrive", "copy the job and dismiss it"))
    assert "No running pipeline declares uplodaed" in tailcar(files, "redrive", to_redrive, "--dry-run")

    files.run("tailcar", "--database", "copy", to_copy, "--why=misspelt", "--yes")
    tailcar(files, "dismiss", to_copy, "--why=copied", "--yes")
    until(lambda: run_schedules(files) or files.count("tailcar_outbox.jobs where status = 'SUCCEEDED'"))

    unused = 'pipeline.external(tailcar.JobType("unused", tailcar.ReceivedMessage, destination="uplodaed"))(lambda job: None)'
    files.edit("@pipeline.transaction(uploaded)", f"{unused}\n@pipeline.transaction(uploaded)")
    files.deploy(UploadsQueueArn=queue.arn)
    tailcar(files, "redrive", to_redrive, "--why=declared", "--yes")

    until(lambda: run_schedules(files) or not files.count(UNFINISHED))
    assert (files.count("tailcar_outbox.jobs where status = 'SUCCEEDED'"), problems(files)) == (2, {})


def test_quarantined_message_cannot_be_received_and_a_purge_clears_its_alarm(servers, service):
    files, sqs = service("files", "uploads"), aws.client(servers.now, "sqs")
    files.deploy(UploadsQueueArn=Queue(servers.now, "uploads").arn)
    url = aws.outputs(servers.now, "files")["UploadedDeadLetterQueueUrl"]
    sqs.send_message(QueueUrl=url, MessageBody="hello")
    until(lambda: files.count("tailcar_outbox.quarantined_message"))

    assert "purge the dead-letter queue" in problems(files)["quarantine"]
    assert (sqs.receive_message(QueueUrl=url).get("Messages", []), gauge(files, "DeadLetterDepth")) == ([], 1)

    sqs.purge_queue(QueueUrl=url)

    assert gauge(files, "DeadLetterDepth") == 0
    assert "hello" in tailcar(files, "quarantine")


def test_job_whose_message_reached_the_dead_letter_queue_runs_now_without_its_delay(servers, service):
    files, sqs = service("files", "uploads"), aws.client(servers.now, "sqs")
    files.deploy(UploadsQueueArn=Queue(servers.now, "uploads").arn)
    run_schedules(files)
    files.rows(RECORD_UPLOAD)
    [[body]] = files.rows(f"update tailcar_outbox.outbox set sent_at = now(), send_at = null returning {BODY}")
    sqs.send_message(QueueUrl=aws.outputs(servers.now, "files")["UploadedDeadLetterQueueUrl"], MessageBody=body)
    until(lambda: files.count("tailcar_outbox.outbox where return_count = 1"))
    files.rows(f"update tailcar_outbox.outbox set enqueued_at = {EARLIER}")
    run_schedules(files)
    assert "run the job now" in problems(files)["stalled"]
    assert files.count("tailcar_outbox.jobs where message_status = 'NEW'") == 1

    tailcar(files, "run-now", "--destination=uploaded", "--why=the outage is over", "--yes")

    files.relay()
    assert files.count("tailcar_outbox.jobs where message_status = 'NEW'") == 0
    until(lambda: not files.count(UNFINISHED))
    assert problems(files) == {}


def test_jobs_of_a_deleted_queue_run_once_it_is_created_again(servers, service):
    files, sqs, functions = service("files", "uploads"), aws.client(servers.now, "sqs"), aws.client(servers.now, "lambda")
    files.deploy(UploadsQueueArn=Queue(servers.now, "uploads").arn)
    url = aws.outputs(servers.now, "files")["UploadedQueueUrl"]
    settings = ["MaximumMessageSize", "MessageRetentionPeriod", "VisibilityTimeout", "RedrivePolicy"]
    attributes = sqs.get_queue_attributes(QueueUrl=url, AttributeNames=settings)["Attributes"]
    [mapping] = functions.list_event_source_mappings(FunctionName="files-uploaded-consumer")["EventSourceMappings"]
    functions.update_event_source_mapping(UUID=mapping["UUID"], Enabled=False)
    files.rows(RECORD_UPLOAD)
    run_schedules(files)
    sqs.delete_queue(QueueUrl=url)
    files.rows(RECORD_UPLOAD)
    run_schedules(files)

    assert "that its queue exists" in problems(files)["blocked"]
    assert (gauge(files, "LanesBackingOff"), files.count(UNFINISHED)) == (1, 2)

    sqs.create_queue(QueueName=url.rpartition("/")[2], Attributes=attributes)
    functions.update_event_source_mapping(UUID=mapping["UUID"], Enabled=True)

    files.rows(TWO_HOURS_PASS)
    until(lambda: run_schedules(files) or not files.count(UNFINISHED))
    assert (files.count(DEAD), gauge(files, "LanesBackingOff"), problems(files)) == (0, 0, {})
