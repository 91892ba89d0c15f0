"""`tailcar.stop_signal()` in each host. test_threads.py has its timeouts and cancellations in a threaded process."""

import threading
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path

import psutil
import pytest
import tailcar
from subject import WORK, Outbox, Work, until
from unruly import CALLS, WRITES, Code
from worker_site import PRELOAD, Site

Start = Callable[..., psutil.Popen]

OBEYS = "stop = tailcar.stop_signal(); note('running'); stop.wait(); raise RuntimeError('saved')"
WAITS_FOR_A_THREAD = """
import threading
thread = threading.Thread(target=tailcar.stop_signal().wait)
thread.start()
try: wait_at('gate')
finally: thread.join(); note('joined')
"""


@pytest.mark.parametrize("flags", [["--threads=1"], ["--threads=4", "--preload"]], ids=["solo", "threads"])
def test_shutdown_is_signalled_at_once_and_obeying_costs_no_attempt(
    outbox: Outbox, start: Start, tmp_path: Path, flags: list[str]
) -> None:
    site = Site(outbox, start, tmp_path, [])
    obeying = [site.add(OBEYS, kind) for kind in (CALLS, WRITES)]
    unaware = site.add("wait_at('gate'); 1 / 0", CALLS)
    once = tailcar.JobType(CALLS.name, Code, destination="work", max_attempts=1)
    only_attempt = site.add("wait_at('gate'); assert not tailcar.stop_signal().is_set()", once)
    worker = site.start("--grace=600", *flags, processes=4 if len(flags) == 1 else 1)
    site.noted("running", 2), site.noted("gate", 2)

    worker.terminate()

    until(lambda: all(outbox.job(job_id).status == "RETRY" for job_id in obeying))
    (tmp_path / "gate").unlink()
    assert worker.wait(60) == 0
    ends = [(job.status, job.attempt_count, job.effects) for job in map(outbox.job, (*obeying, unaware, only_attempt))]
    assert ends == [("RETRY", 0, 0), ("RETRY", 0, 0), ("RETRY", 1, 0), ("SUCCEEDED", 1, 0)]


def test_cancellation_reaches_the_thread_that_a_solo_handler_waits_for(outbox: Outbox, start: Start, tmp_path: Path) -> None:
    site = Site(outbox, start, tmp_path, PRELOAD)
    site.add(WAITS_FOR_A_THREAD, key="k")
    site.start()
    site.noted("gate")

    WRITES.cancel(outbox.db, "k")

    assert site.noted("joined")


def test_signal_in_lambda_is_set_at_the_timeout_and_after_the_attempt(outbox: Outbox) -> None:
    pipeline, seen = tailcar.Pipeline(), []

    @pipeline.external(WORK, timeout=timedelta(seconds=1))
    def handle(job: tailcar.Job[Work]) -> None:
        seen.append(stop := tailcar.stop_signal())
        assert not stop.wait(0)
        if job.payload.name == "slow":
            try:
                threading.Event().wait()
            finally:
                seen.append(stop.is_set())

    assert [outbox.run(pipeline, name).status for name in ("quick", "slow")] == ["SUCCEEDED", "RETRY"]
    assert (seen[0].is_set(), seen[2], tailcar.stop_signal().is_set()) == (True, True, False)
