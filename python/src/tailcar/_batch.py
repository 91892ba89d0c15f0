"""Processes one SQS event: runs its messages one after another, and tells Lambda which of them must stay in the queue."""

import logging
import random
import time
from collections import Counter
from dataclasses import dataclass, field
from typing import Any

from ._consumer import Consumer
from ._deadline import Deadline
from ._failure import explain, is_obstacle

log = logging.getLogger("tailcar")


@dataclass
class Report:
    """What became of the messages in one batch."""

    kept: list[str] = field(default_factory=list)
    ends: Counter[str] = field(default_factory=Counter)
    durations: list[float] = field(default_factory=list)
    """How many seconds each successful job took."""
    error: Exception | None = None
    """The latest error that kept a message's job from being claimed, or its outcome from being recorded."""

    def response(self) -> dict[str, Any]:
        return {"batchItemFailures": [{"itemIdentifier": message_id} for message_id in self.kept]}


def consume(consumer: Consumer, destination: str, event: Any, deadline: Deadline) -> Report:
    """Runs the jobs of the SQS messages in `event`, one at a time.

    Each job is claimed only just before it runs. So a handler that crashes the process costs the later jobs no attempt.
    """
    report, slowest = Report(), 0.0
    for record in _in_order(event):
        message_id, body, began = record["messageId"], record.get("body"), time.monotonic()
        # After a transient database error, such as an outage, leave the remaining messages in the queue without trying each.
        is_unavailable = report.error is not None and is_obstacle(report.error)
        if is_unavailable or not isinstance(body, str):
            report.kept.append(message_id)
            continue
        try:
            delivered = consumer.deliver(destination, _sendable(body), deadline, may_start=deadline.has_room_for(slowest))
        except Exception as error:
            log.warning("message %s stays: %s", message_id, explain(error))
            report.error = error
            report.ends["unknown"] += 1
            report.kept.append(message_id)
            continue
        report.ends[delivered.end] += 1
        if delivered.keeps_message:
            report.kept.append(message_id)
        if delivered.end == "done":
            report.durations.append(time.monotonic() - began)
        slowest = max(slowest, time.monotonic() - began)
    # A job whose handler has asked to run later is "snoozed" in the log's text. The structured field is `jobs.deferred`, and keeps
    # that name because users' log queries may rely on it.
    counts = ", ".join(f"{count} {'snoozed' if end == 'deferred' else end}" for end, count in report.ends.items())
    fields = {"destination": destination, **{f"jobs.{end}": count for end, count in report.ends.items()}}
    log.info("batch of %s: %s", destination, counts or "empty", extra=fields)
    return report


def _in_order(event: Any) -> list[dict[str, Any]]:
    """Returns the event's records: first deliveries first, and then the redeliveries in random order.

    In a fixed order, a job that kills the process would hold up the same messages behind it every time.
    """
    records = event.get("Records") if isinstance(event, dict) else None
    # Refuse a record without an id: Lambda would read an empty id in the response as a failure of the whole batch.
    if not isinstance(records, list) or not all(isinstance(record, dict) and record.get("messageId") for record in records):
        raise ValueError("the event is no list of records with message ids")

    def is_first(record: dict[str, Any]) -> bool:
        attributes = record.get("attributes")
        return not isinstance(attributes, dict) or attributes.get("ApproximateReceiveCount", "1") == "1"

    return sorted(records, key=lambda record: 0 if is_first(record) else 1 + random.random())


def _sendable(body: str) -> str:
    """Replaces NULs and lone surrogates, which the database driver would refuse to send. No valid message has either."""
    return body.replace("\0", "?").encode(errors="replace").decode()
