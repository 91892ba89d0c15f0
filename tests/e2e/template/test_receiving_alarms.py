"""The alarms for receiving, evaluated on made-up metrics with missing points. The emulator has no metric math.

The rules are those of CloudWatch's user guide, under "Using math expressions" and "Configuring how alarms treat missing data".
"""

import ast
import operator

import pytest
from samtranslator.yaml_helper import yaml_parse

from tools.stack import scaffold

MINUTES = range(30)
OPERATORS = {ast.Add: operator.add, ast.Eq: operator.eq, ast.Gt: operator.gt, ast.And: lambda one, other: bool(one and other)}
DELETED, VISIBLE, HIDDEN = "NumberOfMessagesDeleted", "ApproximateNumberOfMessagesVisible", "ApproximateNumberOfMessagesNotVisible"


@pytest.fixture(scope="module")
def alarms():
    resources = yaml_parse(scaffold.render("pipeline", "shop", ["mail"], received_queues=["orders"]))["Resources"]
    return {name: resources[f"{name}Alarm"]["Properties"] for name in ("OrdersQueueStalled", "ReceiverErrors")}


def combine(kind, left, right):
    """Between two series, a point that only one has meets a 0. Against a number, a missing point stays missing."""
    if isinstance(right, dict):
        return {at: OPERATORS[type(kind)](left.get(at, 0), right.get(at, 0)) for at in left | right}
    return {at: OPERATORS[type(kind)](value, right) for at, value in left.items()}


def evaluate(node, series):
    match node:
        case ast.Constant(value):
            return value
        case ast.Name(name):
            return series[name]
        case ast.BinOp(left, kind, right) | ast.Compare(left, [kind], [right]) | ast.BoolOp(kind, [left, right]):
            return combine(kind, evaluate(left, series), evaluate(right, series))
        case ast.Call(ast.Name("FILL"), [sparse, ast.Constant(filler)]):
            return dict.fromkeys(MINUTES, filler) | evaluate(sparse, series)
        case ast.Call(ast.Name("IF"), [condition, ast.Constant(then), ast.Constant(otherwise)]):
            return {at: then if holds else otherwise for at, holds in evaluate(condition, series).items()}
    raise NotImplementedError(ast.dump(node))


def points(alarm, metrics):
    """The alarm's value in each period that has one. `metrics` has each metric's values by minute."""
    if "Metrics" in alarm:
        expression, *inputs = alarm["Metrics"]
        assert all(each["MetricStat"]["Period"] == 60 for each in inputs)
        series = {each["Id"]: metrics.get(each["MetricStat"]["Metric"]["MetricName"], {}) for each in inputs}
        return evaluate(ast.parse(expression["Expression"].replace(" AND ", " and "), mode="eval").body, series)
    assert alarm["Statistic"] == "Sum"
    sums = {}
    for minute, value in metrics.get(alarm["MetricName"], {}).items():
        sums[minute * 60 // alarm["Period"]] = sums.get(minute * 60 // alarm["Period"], 0) + value
    return sums


def fires(alarm, metrics):
    """CloudWatch may also look further back for missing points, but does not say how far, so no alarm may depend on that."""
    assert (alarm["ComparisonOperator"], alarm["TreatMissingData"]) == ("GreaterThanThreshold", "notBreaching")
    breaching = {period for period, value in points(alarm, metrics).items() if value > alarm["Threshold"]}
    length = alarm["EvaluationPeriods"]
    return any(len(breaching & {*range(start, start + length)}) >= alarm.get("DatapointsToAlarm", length) for start in breaching)


def each_minute(value, step=1):
    return dict.fromkeys(MINUTES[::step], value)


@pytest.mark.parametrize(
    ("metrics", "expected"),
    [
        pytest.param({VISIBLE: each_minute(3), HIDDEN: each_minute(0)}, True, id="no deletion is reported"),
        pytest.param({VISIBLE: each_minute(3), DELETED: each_minute(0)}, True, id="zero deletions are reported"),
        pytest.param({HIDDEN: each_minute(1), DELETED: {0: 7, 1: 2}}, True, id="deletions end while a message is in flight"),
        pytest.param({VISIBLE: each_minute(900), DELETED: each_minute(10, step=4)}, False, id="a backlog drains slowly"),
        pytest.param({VISIBLE: each_minute(0), HIDDEN: each_minute(0)}, False, id="the queue is empty"),
        pytest.param({}, False, id="the queue is inactive"),
    ],
)
def test_stalled_alarm_fires_if_messages_wait_and_none_is_deleted(alarms, metrics, expected):
    assert fires(alarms["OrdersQueueStalled"], metrics) == expected


@pytest.mark.parametrize(
    ("errors", "expected"),
    [
        *[pytest.param(each_minute(1, step), True, id=f"visibility timeout of {step} min") for step in (1, 3, 5, 10)],
        pytest.param(each_minute(0) | {7: 4}, False, id="one bad minute"),
        pytest.param({}, False, id="the function is idle"),
    ],
)
def test_errors_alarm_fires_if_a_message_fails_at_each_delivery(alarms, errors, expected):
    assert fires(alarms["ReceiverErrors"], {"Errors": errors}) == expected
