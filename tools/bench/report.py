"""Writes what was measured as tables: medians of all rounds, and medians of the ratios within a round.

`values` has a list of rounds for each measurement and unit. A measurement is named `work/queue` or `work/queue/condition`.
"""

from statistics import median

from .life import is_part
from .tables import table

COSTS = {
    "rate": "jobs a second",
    "database CPU": "database CPU, µs a job",
    "client CPU": "client CPU, µs a job",
    "WAL": "bytes of WAL a job",
    "round trips": "round trips a job",
}

GOALS = [
    ("take and finish, no rows written, each at its best batch size", "finish-", "graphile_worker", 1.0),
    ("a row written in each job's own transaction", "row-own", "pgmq", 1.0),
    ("enqueue one by one from Rust", "enqueue-rust", "pgmq", 1.0),
    ("the same from SQL", "enqueue-sql", "pgmq", 0.75),
    ("enqueue in bulk", "enqueue-bulk", "graphile_worker", 1.2),
    ("a row in each job's own transaction, 1 ms from the database", "row-far", "pgmq", 1.0),
    ("the same beside River", "row-far", "River", 1.0),
]
"""The title, how the name of the work begins, the peer, and the share of the peer's rate that Tailcar should reach."""


def write(values):
    names = [name for name, unit in values if unit == "rate" and not is_part(name)]
    table(["measurement", *COSTS.values()], [[name, *(_number(values[name, unit]) for unit in COSTS)] for name in names])

    timed = [name for name in names if (name, "p50") in values]
    waits = [[name, *(f"{median(values[name, share]):.1f}" for share in ("p50", "p99"))] for name in timed]
    table(["commit to done", "p50, ms", "p99, ms"], waits)

    pairs = [(name, plain) for name in names if (plain := name.rpartition("/")[0]) in names]
    table(["condition", "share of the rate without it"], [[name, _ratio(values, name, plain, "rate")] for name, plain in pairs])

    goals = []
    for title, work, peer, least in GOALS:
        if (ours := best(values, work, "Tailcar")) and (theirs := best(values, work, peer)):
            ratios = (_ratio(values, ours, theirs, by) for by in ("rate", "database CPU"))
            goals.append([title, f"{ours} : {theirs}", least, *ratios])
    if (grouped := "path-groups/Tailcar") in names and (plain := "path-10/Tailcar") in names:
        ratios = (_ratio(values, grouped, plain, by) for by in ("rate", "database CPU"))
        goals.append(["jobs in 1,000 groups, of jobs without", f"{grouped} : {plain}", 0.5, *ratios])
    table(["goal", "compares", "at least", "median (lowest to highest)", "by database CPU"], goals)


def best(values, work, queue):
    """The fastest of a queue's measurements whose names begin with `work`, or None."""
    names = [name for name, unit in values if unit == "rate" and name.startswith(work) and name.endswith(f"/{queue}")]
    return max(names, key=lambda name: median(values[name, "rate"]), default=None)


def _ratio(values, one, other, unit):
    """Above 1 if `one` is better."""
    pairs = zip(values[one, unit], values[other, unit], strict=True)
    ratios = sorted(a / b if unit == "rate" else b / a for a, b in pairs)
    return f"{median(ratios):.2f} ({ratios[0]:.2f} to {ratios[-1]:.2f})"


def _number(rounds):
    value = median(rounds)
    return f"{value:,.0f}" if value >= 10 else f"{value:.2f}"
