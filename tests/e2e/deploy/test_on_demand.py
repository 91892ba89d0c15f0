"""A Rust stack with `Profile=on-demand`, whose relay has no schedule and whose writer uses only SQL and SQS."""

import os
import subprocess

from e2e.support import emitted
from e2e.support.deployment import Deployment
from tools.stack import aws, cargo_build, deploy

from . import orders


def test_any_message_wakes_the_relay_for_jobs_and_their_follow_ups_and_is_no_heartbeat(servers, tmp_path):
    (template := tmp_path / "orders/template.yaml").parent.mkdir()
    template.write_text(orders.TEMPLATE.read_text().replace("Schedule: ENABLED", "Schedule: DISABLED"))
    now = deploy.deploy(servers.folder, servers.now, {"Profile": "on-demand"}, template, also=["tailcar"])
    stack, queue = Deployment(now, servers.folder), aws.outputs(now, "orders")["WakeUrl"]
    sqs = stack.client("sqs")

    orders.place(stack, 3)
    for junk in ['{"Records": 1}', "🚃", "x" * 200_000] * 10:
        sqs.send_message(QueueUrl=queue, MessageBody=junk)

    stack.until("the relay has left", lambda: stack.rows("select from tailcar_outbox.tailcar_wake_up where holder is null"))
    assert orders.jobs(stack) == {"receipts SUCCEEDED": 3, "webhooks SUCCEEDED": 3}
    command = [cargo_build.program("tailcar"), "smoke", "--stack=orders"]
    smoke = subprocess.check_output(command, env=os.environ | now["aws"], text=True)
    assert smoke == "wake-up: ok\nreceipts: ok\nwebhooks: ok\n"
    stack.do("relay")
    stack.until("a heartbeat", lambda: heartbeats(now))
    assert heartbeats(now) == 1


def heartbeats(now):
    return sum(("Function", "relay") in point.dimensions for point in emitted.points(now) if point.metric == "Heartbeat")
