"""`tailcar run`: the relay and the repair in Rust, and the handlers in Python."""

import os
import random
import re
import signal
import time
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime

import psutil
import pytest
import tailcar
from subject import DRIVERS, SUCCEEDED, WORK, Work, has_ended, until

pytestmark = pytest.mark.slow


def waiting_job(outbox, file):
    """A job whose handler waits until `file` is gone; returns it with its process."""
    job_id = WORK.enqueue(outbox.db, Work(str(file))).id
    until(lambda: file.exists() and file.read_text())
    return job_id, psutil.Process(int(file.read_text()))


def test_ctrl_c_lets_the_running_job_finish(outbox, start, tmp_path):
    run = start(FUNCTION_TIMEOUT_SECONDS="45")
    job_id, handler = waiting_job(outbox, tmp_path / "gate")

    os.killpg(run.pid, signal.SIGINT)
    until(lambda: "stopping after the running jobs" in (tmp_path / "log").read_text())
    (tmp_path / "gate").unlink()

    assert run.wait(60) == 0
    assert (outbox.job(job_id).status, outbox.job(job_id).attempt_count) == ("SUCCEEDED", 1)
    until(lambda: has_ended(handler))


def test_lines_of_the_command_and_of_python_have_times_in_one_zone(outbox, start, tmp_path):
    WORK.enqueue(outbox.db, Work("first"))
    run = start(TZ="KST-9", FUNCTION_TIMEOUT_SECONDS="45")
    until(lambda: "1 done" in (tmp_path / "log").read_text())

    os.killpg(run.pid, signal.SIGINT)

    assert run.wait(60) == 0
    lines = (tmp_path / "log").read_text().splitlines()
    times = [datetime.strptime(line.split()[0], "%Y-%m-%dT%H:%M:%S.%f%z") for line in lines]
    done, stopping = (next(at for at, line in enumerate(lines) if words in line) for words in ("1 done", "stopping"))
    assert times[done] <= times[stopping]


def test_kill_ends_the_handler_too_and_the_next_run_takes_its_job_over(outbox, start, tmp_path):
    run = start(FUNCTION_TIMEOUT_SECONDS="900")
    job_id, handler = waiting_job(outbox, tmp_path / "gate")

    run.kill()
    until(lambda: has_ended(handler))
    assert (outbox.job(job_id).status, outbox.job(job_id).effects) == ("CLAIMED", 0)
    outbox.elapse("1 h")
    start()

    until(lambda: outbox.job(job_id).status == "SUCCEEDED")
    assert outbox.job(job_id).effects == 1


def test_handler_can_end_its_pool_of_processes_and_none_outlives_a_killed_run(outbox, start, tmp_path):
    run = start(FUNCTION_TIMEOUT_SECONDS="900")
    [child] = waiting_job(outbox, tmp_path / "forks")[1].children()

    run.kill()

    until(lambda: has_ended(child))


def test_message_is_not_taken_for_lost_while_the_handlers_are_imported(outbox, start, tmp_path):
    # The import must outlast the two seconds after which a local run takes a message for lost.
    (tmp_path / "slow.py").write_text("import time; time.sleep(4); from app import *")
    job_id = WORK.enqueue(outbox.db, Work("first")).id
    path = os.pathsep.join([str(tmp_path), os.environ["PYTHONPATH"]])

    start("tailcar", "run", "slow", PYTHONPATH=path, FUNCTION_TIMEOUT_SECONDS="45")

    until(lambda: outbox.job(job_id).status == "SUCCEEDED")
    assert "lost messages" not in (tmp_path / "log").read_text()


def test_periodic_job_that_rust_enqueues_is_handled_in_python(outbox, start):
    start(SCHEDULE="* * * * * *", GROUP="ticks")

    until(lambda: outbox.value("select count(*) from effect") > 0)

    assert outbox.value("select bool_and(starts_with(job_key, 'cron:') and payload ->> 'name' = 'tick') from tailcar_outbox.job")
    assert outbox.value("select distinct group_name from tailcar_outbox.job") == "ticks"
    assert outbox.value("select backoff_cap::text from tailcar_outbox.tailcar_job_type") == "01:00:00"


def test_jobs_of_a_group_run_in_the_order_of_their_list_although_one_is_retried(outbox, start):
    jobs = tailcar.enqueue_all(outbox.db, [WORK.job(Work(name), group="acme") for name in ["a", "flaky", *"bcdefgh"]])

    start(LIMIT="{'in_order': True}")

    until(lambda: outbox.value(SUCCEEDED) == len(jobs))
    assert outbox.value("select array(select job_id from effect order by id)") == [job.id for job in jobs]


def test_job_that_python_enqueues_is_handled_in_rust(outbox, start):
    @dataclass
    class Receipt:
        order_id: str

    start("orders")
    until(lambda: outbox.value("select to_regclass('purchase') is not null"))

    with outbox.db.transaction():
        outbox.db.execute("insert into purchase (order_id, email, total_cents) values ('A-1', 'buyer@example.com', 100)")
        tailcar.JobType("receipt", Receipt, destination="receipts").enqueue(outbox.db, Receipt("A-1"))

    until(lambda: outbox.value("select array(select order_id from receipt)") == ["A-1"])


def test_pipeline_that_only_publishes_needs_no_handler(outbox, start, tmp_path):
    tailcar.publish(outbox.db, "audit", "it has happened")

    start("tailcar", "run", "app:events")

    until(lambda: "it has happened" in (tmp_path / "log").read_text())


def test_variable_in_the_refusal_takes_an_outbox_over_and_leaves_its_events_unsent(outbox, start, tmp_path):
    outbox.db.execute("insert into tailcar_outbox.tailcar_runner (is_local) values (false)")
    tailcar.publish(outbox.db, "audit", "it has happened")
    assert start("tailcar", "run", "app:events").wait(60) == 2
    [(name, value)] = re.findall(r"If this one is a copy, set (\w+)=(\w+)", (tmp_path / "log").read_text())

    start("tailcar", "run", "app:events", **{name: value})

    until(lambda: "it has happened" in (tmp_path / "log").read_text())
    assert outbox.value("select status from tailcar_outbox.integration_event") == "NEW"


@pytest.mark.parametrize(
    ("name", "variables", "cause"),
    [
        ("missing", {}, "tailcar: No module named 'missing'"),
        ("app:work", {}, "no tailcar.Pipeline named work"),
        ("app.py", {}, "a dotted module path"),
        ("app", {"SCHEDULE": "0 25 * * *"}, 'app, line 17: invalid schedule "0 25 * * *"'),
        ("app", {"LIMIT": "{'concurrency': 0}"}, 'app, line 19: invalid limit for "work": it must allow between 1'),
        ("app", {"LIMIT": "{'concurrency': 2, 'in_order': True}"}, "only one of"),
        ("app", {"DATABASE_URL": ""}, "DATABASE_URL is not set"),
    ],
)
def test_run_that_cannot_start_says_why(start, tmp_path, name, variables, cause):
    assert start("tailcar", "run", name, **variables).wait(60) == 2
    assert cause in (tmp_path / "log").read_text()


def test_chaos_leaves_each_effect_once(outbox, start):
    """`make chaos` sets JOBS and SEED. The run is replaced with one on the next driver whenever it is killed."""
    jobs, seed = int(os.environ.get("JOBS") or 600), int(os.environ.get("SEED") or 1)
    draw, drivers = random.Random(seed), list(DRIVERS)
    with outbox.db.transaction():
        for name in draw.choices(["plain", "flaky"], [9, 1], k=jobs - 1):
            WORK.enqueue(outbox.db, Work(name))
        WORK.enqueue(outbox.db, Work("kill"))
    faults = [fault for _ in drivers for fault in (*draw.sample(["kill", "freeze", "disconnect"] * 2, 6), "restart")][:-1]
    run = start(DRIVER=drivers.pop())

    for number, fault in enumerate(faults, 1):
        # Some more in any case, so that a new run has started.
        due = min(max(jobs * 0.8 * number / len(faults), outbox.value(SUCCEEDED) + 10), jobs)
        until(lambda due=due: outbox.value(SUCCEEDED) >= due)
        with suppress(psutil.NoSuchProcess, IndexError):
            if fault == "restart":
                run.kill()
                run = start(DRIVER=drivers.pop())
            elif fault == "disconnect":
                outbox.disconnect_others()
            elif fault == "kill":
                draw.choice(run.children()).kill()
            else:
                frozen = draw.choice(run.children())
                frozen.suspend()
                time.sleep(draw.uniform(0, 0.3))
                frozen.resume()
    until(lambda: outbox.value(SUCCEEDED) == jobs, seconds=180)

    assert tuple(outbox.db.execute("select count(*) as all, count(distinct job_id) from effect").fetchone()) == (jobs, jobs)
    repeated = outbox.value("select count(*) from tailcar_outbox.job_failure where error like '%never ended%'")
    print(f"seed {seed}: {jobs} jobs, {len(faults)} faults, {repeated} attempts never ended")
    assert repeated > 0
