"""`Pipeline.reserve`, in a worker whose other destinations would take all that it has."""

from datetime import timedelta

import pytest
import tailcar
from subject import Work, until

SOURCE = """
import os, pathlib, time, tailcar
from drivers import Work

pipeline = tailcar.Pipeline()
pipeline.reserve("urgent", 1)

def handle(job, db=None):
    while job.job_type != "urgent":
        pathlib.Path(f"{job.id}.slow").touch()
        time.sleep(1)

for name in ("urgent", *(f"slow-{number}" for number in range(6))):
    getattr(pipeline, os.environ["KIND"])(tailcar.JobType(name, Work))(handle)
"""
# The flags allow this many slow jobs. A worker with several destinations adds a process, or counts a thread, for the urgent one.
OTHERS = 3


@pytest.mark.parametrize(
    ("kind", "flags"),
    [
        ("external", ["--processes=3"]),
        ("external", ["--processes=1", "--threads=4"]),
        ("transaction", ["--processes=3", "--threads=2"]),
    ],
    ids=["processes", "threads", "threads and transactions"],
)
def test_urgent_job_runs_beside_more_slow_destinations_than_the_worker_has_room_for(outbox, start, tmp_path, kind, flags):
    (tmp_path / "jobs.py").write_text(SOURCE)
    tailcar.enqueue_all(outbox.db, [tailcar.JobType(f"slow-{number % 6}", Work).job(Work()) for number in range(18)])
    start("tailcar", "worker", "jobs", *flags, cwd=tmp_path, KIND=kind)
    until(lambda: len(list(tmp_path.glob("*.slow"))) >= OTHERS)

    for key in "abc":
        (urgent := tailcar.JobType("urgent", Work)).enqueue(outbox.db, Work(), key=key)
        assert urgent.status(outbox.db, key, wait=timedelta(minutes=1)).state == "succeeded"

    assert len(list(tmp_path.glob("*.slow"))) == OTHERS
