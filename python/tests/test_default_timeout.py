"""A worker stops a handler that states no timeout."""

import pytest
from subject import until
from unruly import AWAITS, CALLS, ENDLESS, WRITES
from worker_site import PRELOAD, Site

pytestmark = pytest.mark.slow

HANGS = {WRITES: "time.sleep(600)", CALLS: "tailcar.stop_signal().wait(600); 1 / 0", AWAITS: "await asyncio.sleep(600)"}


@pytest.mark.parametrize("threads", [1, 4])
def test_hung_handler_dies_at_the_default_timeout_unless_it_states_that_it_has_none(outbox, start, tmp_path, threads):
    site = Site(outbox, start, tmp_path, PRELOAD)
    endless = site.add("wait_at('gate')", ENDLESS)
    site.start("--default-timeout=1", f"--threads={threads}", processes=2)
    site.noted("gate")

    hung = [site.add(source, job_type) for job_type, source in HANGS.items()]

    until(lambda: site.log().count("is dead") == len(hung))
    for job in map(outbox.job, hung):
        assert (job.dead_reason, job.attempt_count, job.effects) == ("TIMEOUT", 1, 0)
        assert "give its handler a `timeout`, or `timeout=None`" in job.last_error
    assert "unruly.py" in outbox.job(hung[0]).last_error, "the error shows where the handler hung"
    (tmp_path / "gate").unlink()
    assert site.succeeded(endless) == (1, 0)
