"""The functions work with AWS's own Runtime API, and not only with the imitations of the other tests."""

import os

import pytest

from tools.stack import aws, cargo_build

from . import orders, runtime

ORDERS = 5


@pytest.mark.slow
class TestRuntimeEmulator:
    def test_relay_and_consumer_run_a_batch_and_report_a_bad_message_and_a_bad_event(self, stack):
        stack.listen(False)
        orders.place(stack, ORDERS)

        with self.emulated(stack, "relay") as relay:
            assert relay({})["destinations"]["receipts"]["published"] == ORDERS
        queue = stack.now["queues"]["receipts"]
        messages = stack.client("sqs").receive_message(QueueUrl=queue, MaxNumberOfMessages=10)["Messages"]
        records = [{"messageId": message["MessageId"], "body": message["Body"]} for message in messages]
        with self.emulated(stack, "receipts-consumer") as consumer:
            assert "errorMessage" in consumer({"Records": [{"body": "without an id"}]})
            response = consumer({"Records": [*records, {"messageId": "bad", "body": "{"}]})

        assert response == {"batchItemFailures": [{"itemIdentifier": "bad"}]}
        assert orders.jobs(stack) == {"receipts SUCCEEDED": ORDERS, "webhooks PENDING": ORDERS}

    def emulated(self, stack, function):
        deployed = aws.environment(stack.now, stack.now["functions"][function])
        environment = {"PATH": os.defpath, **stack.now["aws"], **deployed, "RELAY_LINGER_SECONDS": "0"}
        return runtime.emulated(cargo_build.program("orders"), environment, stack.folder / function)
