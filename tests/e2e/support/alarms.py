"""Makes the emulator's alarms fire. Unlike CloudWatch it takes no metrics from logs."""

import json
import time
from typing import Any

from tools.stack import aws
from tools.stack.say import Failed

from . import emitted


def subscribe(now: dict[str, Any], stack: str) -> str:
    """Returns the URL of a queue that receives what the stack's topic sends."""
    sqs = aws.client(now, "sqs")
    inbox: str = sqs.create_queue(QueueName="inbox")["QueueUrl"]
    arn = sqs.get_queue_attributes(QueueUrl=inbox, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
    allow = {"Effect": "Allow", "Principal": {"Service": "sns.amazonaws.com"}, "Action": "sqs:SendMessage", "Resource": arn}
    sqs.set_queue_attributes(QueueUrl=inbox, Attributes={"Policy": json.dumps({"Version": "2012-10-17", "Statement": [allow]})})
    aws.client(now, "sns").subscribe(TopicArn=aws.outputs(now, stack)["AlarmTopicArn"], Protocol="sqs", Endpoint=arn)
    return inbox


def after_monitor(now: dict[str, Any], inbox: str, metric: str) -> Any:
    """Runs the monitor, passes its newest values of `metric` on, and returns the message of the alarm that fires."""
    aws.invoke_or_fail(now, now["functions"]["monitor"], {})
    cloudwatch, deadline = aws.client(now, "cloudwatch"), time.monotonic() + 90
    newest = {point[:3]: point for point in emitted.points(now) if point.metric == metric}
    # The emulator ignores dimensions, and fires every alarm on the metric. CloudWatch would fire only this one.
    (breached,) = (
        alarm["AlarmName"]
        for alarm in cloudwatch.describe_alarms(MaxRecords=100)["MetricAlarms"]
        if (watched := newest.get(emitted.series_of(alarm))) and watched.value > alarm["Threshold"]
    )
    for point in newest.values():
        dimensions = [{"Name": name, "Value": value} for name, value in sorted(point.dimensions)]
        data = {"MetricName": metric, "Dimensions": dimensions, "Value": point.value}
        cloudwatch.put_metric_data(Namespace=point.namespace, MetricData=[data])
    while time.monotonic() < deadline:
        cloudwatch.describe_alarms(MaxRecords=100)  # the emulator evaluates alarms only when they are listed
        for received in aws.client(now, "sqs").receive_message(QueueUrl=inbox, WaitTimeSeconds=1).get("Messages", []):
            message = json.loads(json.loads(received["Body"])["Message"])
            if message["NewStateValue"] == "ALARM" and message["AlarmName"] == breached:
                return message
    raise Failed(f"no alarm on {metric} has sent a message")
