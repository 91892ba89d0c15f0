"""An event of SQS: its messages in turn, and the response that says which of them stay."""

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
    kept: list[str] = field(default_factory=list)
    ends: Counter[str] = field(default_factory=Counter)
    durations: list[float] = field(default_factory=list)
    """Of the jobs that are done, in seconds."""
    error: Exception | None = None
    """Why the database could not be asked or told about some message."""

    def response(self) -> dict[str, Any]:
        return {"batchItemFailures": [{"itemIdentifier": message_id} for message_id in self.kept]}


def consume(consumer: Consumer, destination: str, event: Any, deadline: Deadline) -> Report:
    """Each job is claimed just before it runs, so whatever its handler does costs no other job an attempt."""
    report, slowest = Report(), 0.0
    for record in _in_order(event):
        message_id, body, began = record["messageId"], record.get("body"), time.monotonic()
        is_away = report.error is not None and is_obstacle(report.error)
        if is_away or not isinstance(body, str):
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
    # The field keeps its released name.
    counts = ", ".join(f"{count} {'snoozed' if end == 'deferred' else end}" for end, count in report.ends.items())
    fields = {"destination": destination, **{f"jobs.{end}": count for end, count in report.ends.items()}}
    log.info("batch of %s: %s", destination, counts or "empty", extra=fields)
    return report


def _in_order(event: Any) -> list[dict[str, Any]]:
    """First deliveries first. The others are shuffled, or one whose job kills the process would always hold up the same."""
    records = event.get("Records") if isinstance(event, dict) else None
    # Lambda takes an empty id in the response for the whole batch.
    if not isinstance(records, list) or not all(isinstance(record, dict) and record.get("messageId") for record in records):
        raise ValueError("the event is no list of records with message ids")

    def is_first(record: dict[str, Any]) -> bool:
        attributes = record.get("attributes")
        return not isinstance(attributes, dict) or attributes.get("ApproximateReceiveCount", "1") == "1"

    return sorted(records, key=lambda record: 0 if is_first(record) else 1 + random.random())


def _sendable(body: str) -> str:
    """What a driver would refuse is no message in any case."""
    return body.replace("\0", "?").encode(errors="replace").decode()
