"""Counts the good jobs that a threaded process finishes beside a steady stream of slow, stuck and crashing ones."""

import os
import random
import time
from collections.abc import Callable
from pathlib import Path

import psutil
import pytest
import tailcar
from subject import SUCCEEDED, Outbox, until
from unruly import Code
from worker_site import PRELOAD, Site

THREADS, GOOD_SECONDS, ROUNDS = 50, 2, 15
# The threaded process and two quarantines may each have a successor, and there is one solo process.
PROCESSES_MAX = 7
# Each job behaves in the same way in all its attempts.
MODULE = f"""
def declare(name, handler, **options):
    pipeline.external(tailcar.JobType(name, Code, destination="work"), **options)(handler)

pipeline = tailcar.Pipeline()
declare("good", lambda _: time.sleep({GOOD_SECONDS}))
declare("long", lambda _: time.sleep(30))
declare("overruns", lambda _: time.sleep(8), timeout=timedelta(seconds=1))
declare("stuck", lambda _: time.sleep(3600), timeout=timedelta(seconds=1))
declare("crashes", lambda _: os._exit(1))
"""
COUNT = "select count(*) from tailcar_outbox.jobs where "
# Each kind of bad job comes once in so many jobs.
SLOW = {"long": 100, "overruns": 100, "stuck": 200}


@pytest.mark.skipif("JOBS" not in os.environ, reason="needs JOBS, which `make chaos` sets")
@pytest.mark.parametrize(("mix", "share"), [(SLOW, 0.9), (SLOW | {"crashes": 300}, 0.6)], ids=["slow", "crashing"])
def test_good_jobs_get_the_threads_that_bad_ones_leave_free(
    outbox: Outbox, start: Callable[..., psutil.Popen], tmp_path: Path, mix: dict[str, int], share: float
) -> None:
    site, seed = Site(outbox, start, tmp_path, PRELOAD), int(os.environ.get("SEED") or 1)
    draw, names = random.Random(seed), ["good"] * 100 * ROUNDS
    for name, spacing in mix.items():
        for first in range(0, len(names) - spacing + 1, spacing):
            names[first + draw.randrange(spacing)] = name
    tailcar.enqueue_all(outbox.db, [tailcar.JobType(name, Code, destination="work", max_attempts=2).job(Code()) for name in names])
    worker = site.start(f"--threads={THREADS}", module=MODULE)
    until(lambda: outbox.value(COUNT + "status = 'CLAIMED'"))

    # While the backlog lasts, add up how many good jobs the free threads could have run.
    possible, processes, sampled_at = 0.0, 0, time.monotonic()
    while outbox.value(COUNT + "status = 'PENDING'") and possible < 2 * len(names):
        time.sleep(0.2)
        free, now = THREADS - outbox.value(COUNT + "status = 'CLAIMED' and job_type <> 'good'"), time.monotonic()
        possible, sampled_at = possible + free * (now - sampled_at) / GOOD_SECONDS, now
        processes = max(processes, len(site.processes(worker)))
    finished = outbox.value(SUCCEEDED + " and job_type = 'good'")

    print(f"seed {seed}: {finished} good jobs of {possible:.0f} possible beside {mix}, in up to {processes} processes")
    assert finished >= share * possible and processes <= PROCESSES_MAX
    until(lambda: outbox.value(COUNT + "job_type = 'good' and finished_at is null") == 0, seconds=180)
    assert outbox.value(COUNT + "job_type = 'good' and (status = 'DEAD' or last_error like 'not started%')") == 0
