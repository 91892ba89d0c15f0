"""Converts the arguments of `Pipeline.limit` into the JSON that the command `tailcar` reads.

Only their types are checked here. The `tailcar` command checks their values, and whether they fit together.
"""

from datetime import timedelta

from ._enqueuing.job_type import JobType

MICROSECOND = timedelta(microseconds=1)
# Values are clamped to the largest integers that the `tailcar` command can parse from JSON. An oversized limit then fails that
# command's validation, whose error names the line that called `Pipeline.limit`, instead of failing in its JSON parser.
JOBS_MAX, MICROSECONDS_MAX = 2**32 - 1, 2**64 - 1


def rules(
    concurrency: object, in_order: bool, latest: object, replaces: object, group_rate: object, destination_rate: object
) -> list[object]:
    found: list[object] = ["in_order"] if in_order else []
    if concurrency is not None:
        found.append({"concurrency": _jobs("concurrency", concurrency)})
    if latest is not None:
        times = [_time("latest", time) for time in _pair("latest", "quiet, at_most", latest)]
        found.append({"latest": [*times, [] if replaces is None else _names(replaces)]})
    elif replaces is not None:
        raise TypeError("replaces requires latest, the only limit that replaces jobs")
    for name, rate in (("group_rate", group_rate), ("destination_rate", destination_rate)):
        if rate is not None:
            jobs, period = _pair(name, "jobs, period", rate)
            found.append({name: [_jobs(name, jobs), _time(name, period)]})
    if not found:
        raise TypeError("limit requires one of concurrency, in_order, latest, group_rate or destination_rate")
    return found


def _pair(name: str, parts: str, given: object) -> tuple[object, object]:
    if not isinstance(given, tuple | list) or len(given) != 2:
        raise TypeError(f"{name} must be ({parts}), not {given!r}")
    return given[0], given[1]


def _names(given: object) -> list[str]:
    if not isinstance(given, tuple | list) or not given or not all(isinstance(each, JobType) for each in given):
        raise TypeError(f"replaces must be a list of one or more job types, not {given!r}")
    return [each.name for each in given]


def _jobs(name: str, given: object) -> int:
    if not isinstance(given, int) or isinstance(given, bool):
        raise TypeError(f"{name} requires an integer number of jobs, not {given!r}")
    return min(max(given, 0), JOBS_MAX)


def _time(name: str, given: object) -> int:
    if not isinstance(given, timedelta) or given < timedelta(0):
        raise TypeError(f"{name} requires a non-negative timedelta, not {given!r}")
    return min(given // MICROSECOND, MICROSECONDS_MAX)
