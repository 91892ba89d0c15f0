"""Metrics, as lines in CloudWatch's embedded metric format, with the names that a consumer in Rust uses."""

import json
import os
import sys
import time
from collections import Counter
from collections.abc import Mapping

from .batch import Report

# Durations are rounded up to these bounds, in milliseconds, because CloudWatch accepts at most 100 values for a metric.
BOUNDS = [step * 10**power // 10 for power in range(7) for step in (10, 15, 20, 30, 50, 70)]


def of_batch(destination: str, report: Report) -> None:
    metrics: dict[str, tuple[str, object]] = {"Succeeded": ("Count", report.ends["done"] + report.ends["continued"])}
    counts = Counter(next((bound for bound in BOUNDS if bound >= 1000 * seconds), BOUNDS[-1]) for seconds in report.durations)
    if counts:
        metrics["ClaimToDoneMilliseconds"] = ("Milliseconds", {"Values": list(counts), "Counts": list(counts.values())})
    _emit(metrics, {"Destination": destination, "Blocked": report.ends["released"]})


def of_failed_start() -> None:
    """Reports that this consumer cannot start, with a metric that fires the CloudWatch alarm for failing destinations.

    The metric is only printed, so this works even if the database is unreachable.
    """
    _emit({"FailingDestinations": ("Count", 1)}, {})


def _emit(metrics: Mapping[str, tuple[str, object]], fields: Mapping[str, object]) -> None:
    named = [{"Name": name, "Unit": unit} for name, (unit, _) in metrics.items()]
    line = {
        "_aws": {
            "Timestamp": int(time.time() * 1000),
            "CloudWatchMetrics": [{"Namespace": "Tailcar", "Dimensions": [["Stack"]], "Metrics": named}],
        },
        "Stack": os.environ.get("STACK_NAME") or "local",
        **fields,
        **{name: value for name, (_, value) in metrics.items()},
    }
    sys.stdout.write(json.dumps(line) + "\n")
    sys.stdout.flush()
