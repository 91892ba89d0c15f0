"""Writes what was measured as tables: medians of all rounds, and medians of the ratios within a round."""

from statistics import median

WORK = ["one by one", "in bulk", "take and finish"]
LANES = ["relay", "relay, 10 ms a call", "the same, ordered", "commit to done"]
CONDITIONS = ("beside finished jobs", "one destination down", "old snapshot")
CEILING = 64 * 10 / 0.010
"""Events a second that a queue allows with 64 calls in flight, ten events in each and 10 ms for each."""

GOALS = [
    ("take and finish / graphile_worker", 0.7, ("Tailcar, no rows, 100", "take and finish"), ("graphile_worker", "take and finish")),
    ("in bulk / graphile_worker", 0.8, ("Tailcar", "in bulk"), ("graphile_worker", "in bulk")),
    ("one by one / pgmq", 1, ("Tailcar", "one by one"), ("pgmq, 10 at a time", "one by one")),
    ("relay / pgmq, reading and archiving 10 at a time", 8, ("Tailcar", "relay"), ("pgmq, 10 at a time", "take and finish")),
    ("the same, 500 at a time", None, ("Tailcar", "relay"), ("pgmq, 500 at a time", "take and finish")),
]


def write(values):
    middle = {key: median(some) for key, some in values.items()}

    _table(["jobs a second", *WORK, "bytes of WAL a job, in bulk + finish", "round trips to finish a job"])
    for entrant in plain(values):
        wal = " + ".join(_number(middle[entrant, work, "WAL"]) for work in WORK[1:])
        trips = _number(middle[entrant, WORK[2], "round trips"])
        _row(entrant, *(_number(middle[entrant, work, "rate"]) for work in WORK), wal, trips)

    _table(["Tailcar", *LANES, "p50, ms", "p99, ms"])
    for entrant in entrants(values):
        if (entrant, LANES[0], "rate") in values:
            waits = (f"{middle[entrant, LANES[-1], share]:.1f}" for share in ("p50", "p99"))
            _row(entrant, *(_number(middle[entrant, work, "rate"]) for work in LANES), *waits)

    _table(["share of the rate without the condition", *WORK, *LANES])
    for entrant in entrants(values):
        if entrant not in plain(values):
            without = entrant.rpartition(", ")[0]
            works = [work for work in WORK + LANES if (entrant, work, "rate") in values]
            _row(entrant, *(_ratio(values, (entrant, work), (without, work)) for work in works))

    _table(["goal", "at least", "median (lowest to highest)"])
    for name, least, one, other in GOALS:
        _row(name, least or "", _ratio(values, one, other))
    _row("relay, share of what 10 ms a call allow", 0.85, _spread(rate / CEILING for rate in values["Tailcar", LANES[1], "rate"]))


def entrants(values):
    return [entrant for entrant, work, unit in values if (work, unit) == (WORK[0], "rate")]


def plain(values):
    """The entrants without a special condition."""
    return [entrant for entrant in entrants(values) if not entrant.endswith(CONDITIONS)]


def _ratio(values, one, other):
    return _spread(a / b for a, b in zip(values[(*one, "rate")], values[(*other, "rate")], strict=True))


def _spread(ratios):
    ratios = sorted(ratios)
    return f"{median(ratios):.2f} ({ratios[0]:.2f} to {ratios[-1]:.2f})"


def _number(value):
    return f"{value:,.0f}" if value >= 10 else f"{value:.2f}"


def _table(head):
    print()
    _row(*head)
    _row(*("---" for _ in head))


def _row(*cells):
    print("|", " | ".join(map(str, cells)), "|")
