"""Writes the tables of a job's whole life, and of an idle stack.

A part of a life is named `life/queue/part`, and has a value for each step.
"""

from statistics import harmonic_mean, mean

from .tables import Values, table

PARTS = ("enqueue", "relay", "finish", "retention", "vacuum")
TAILCAR = "life/Tailcar"
MONTH_S = 30 * 24 * 3600


def is_part(name: str) -> bool:
    return name.startswith("life")


def write(values: Values) -> None:
    lives = [name for name, unit in values if unit == "bytes kept"]
    costs = [
        [life, *(_cell(values, life, part) for part in PARTS), _cell(values, life, *PARTS), f"{values[life, 'bytes kept'][0]:,.0f}"]
        for life in lives
    ]
    table(["database CPU, µs / bytes of WAL", *PARTS, "all", "bytes kept"], costs)

    if TAILCAR in lives:
        ratios = [
            [life, *(f"{_total(values, TAILCAR, unit) / _total(values, life, unit):.2f}" for unit in ("database CPU", "WAL"))]
            for life in lives
            if life != TAILCAR
        ]
        table([f"{TAILCAR} as a multiple of", "database CPU", "WAL"], ratios)
    rates = [[life, f"{harmonic_mean(values[f'{life}/retention', 'rate']):,.0f}"] for life in lives]
    table(["retention", "jobs a second"], rates)

    stacks = [name for name, unit in values if unit == "statements"]
    traffic = [[name, f"{values[name, 'statements'][0]:.1f}", f"{values[name, 'bytes'][0] * MONTH_S / 1e9:.2f}"] for name in stacks]
    table(["idle stack", "statements a second", "GB a month from the database"], traffic)


def _total(values: Values, life: str, unit: str, parts: tuple[str, ...] = PARTS) -> float:
    return sum(mean(values.get((f"{life}/{part}", unit), [0])) for part in parts)


def _cell(values: Values, life: str, *parts: str) -> str:
    cpu, wal = (_total(values, life, unit, parts) for unit in ("database CPU", "WAL"))
    return f"{cpu:,.0f} / {wal:,.0f}" if cpu else ""
