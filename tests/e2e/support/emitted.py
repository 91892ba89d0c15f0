"""Reads the metrics that functions emitted as EMF lines in their logs, as CloudWatch does."""

import json
from typing import NamedTuple

from tools.stack import aws, sam


class Point(NamedTuple):
    """One value of one metric with its exact dimensions."""

    namespace: str
    metric: str
    dimensions: frozenset
    value: float


def points(now):
    """Every point emitted so far, in the order of each function's log."""
    for function in now["functions"].values():
        for line in aws.follow(now, function, still_wanted=lambda: False):
            yield from of_line(line)


def of_line(line):
    """The points of one log line, if it is EMF. CloudWatch accepts EMF only as a root-level object."""
    try:
        document = json.loads(line)
    except ValueError:
        return
    if not isinstance(document, dict) or "_aws" not in document:
        return
    for directive in document["_aws"]["CloudWatchMetrics"]:
        for names in directive["Dimensions"]:
            dimensions = frozenset((name, document[name]) for name in names)
            for metric in directive["Metrics"]:
                values = document[metric["Name"]]
                for value in values if isinstance(values, list) else [values]:
                    yield Point(directive["Namespace"], metric["Name"], dimensions, value)


def series_of(alarm):
    """The metric that an alarm watches, for deployed alarms and for those in the template."""
    values = {part["Name"]: part["Value"].replace("STACK", sam.STACK) for part in alarm["Dimensions"]}
    return alarm["Namespace"], alarm["MetricName"], frozenset(values.items())
