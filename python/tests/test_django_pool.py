"""Jobs in threads share the connection pool of Django's settings, and none fails for having to wait."""

import json

import pytest
from subject import Outbox
from task_hosts import Tasks
from worker_site import PRELOAD

pytestmark = pytest.mark.slow
FLAGS = ("--processes=1", "--threads=12", *PRELOAD)
HOLDS = "write(sql('select pg_backend_pid() from pg_sleep(0.5)')); sql('set search_path = tenant')"


def pool_of(size: int) -> str:
    return json.dumps({"OPTIONS": {"pool": {"min_size": 1, "max_size": size, "timeout": 0.1, "max_waiting": 1}}})


def test_jobs_use_only_the_pools_connections_outwait_all_timeouts_and_pass_on_no_tenant(tasks: Tasks, outbox: Outbox) -> None:
    # The job with a timeout comes last, so that a slow start of the process does not use it up. If two such jobs held the
    # connections while the machine stalled, they would count as stuck, and the pool would open a third.
    for name in ("plain", "awaited") * 11 + ("plain", "limited"):
        tasks.add(name, HOLDS, attempts=2)

    assert tasks.run(*FLAGS, DATABASE=pool_of(2), AT_ONCE="12") == ["SUCCEEDED"] * 24
    assert outbox.value("select count(last_error) from tailcar_outbox.jobs") == 0
    assert (len(tasks.rows()), len(set(tasks.rows()))) == (24, 2)


@pytest.mark.parametrize("tasks", ["worker"], indirect=True)
def test_no_job_waits_for_ever_for_a_connection_that_it_or_a_stuck_job_holds(tasks: Tasks) -> None:
    in_thread = "import threading; thread = threading.Thread(target=write, args=['thread']); thread.start(); thread.join()"
    tasks.add("limited", "import time; write('stuck'); os.environ['HELD'] = 'yes'; time.sleep(600)")
    tasks.add("plain", f"import time\nwhile 'HELD' not in os.environ: time.sleep(0.02)\nwrite('job'); {in_thread}")

    assert (tasks.run(*FLAGS, DATABASE=pool_of(1)), tasks.rows()) == (["DEAD", "SUCCEEDED"], ["stuck", "job", "thread"])
