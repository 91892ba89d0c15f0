"""An operator who does what `tailcar show` advises gets each job run once. Minutes pass by moving timestamps."""

import json
import os
import re
import shlex
import subprocess

import psycopg
import pytest
from hosts import FINISHED
from subject import SUCCEEDED, until

pytestmark = pytest.mark.slow

PIPELINE = """
import time, tailcar
from dataclasses import dataclass
from datetime import timedelta

@dataclass
class Empty:
    pass

pipeline = tailcar.Pipeline()
work = tailcar.JobType("work", Empty, destination={destination!r})

@pipeline.transaction(work, timeout={timeout})
def run(job, db):
    {before}
    db.execute("insert into effect (job_id) values (%s)", [job.id])

{more}
"""
EFFECTS = "select array(select job_id from effect order by id)"


class Operator:
    def __init__(self, outbox, start, folder):
        self.outbox, self.start, self.folder, self.worker = outbox, start, folder, None

    def stop(self):
        if self.worker:
            self.worker.terminate()
            self.worker.wait(60)
            self.worker = None

    def deploy(self, before="", more="", timeout=None, destination="work"):
        self.stop()
        (self.folder / "jobs.py").write_text(PIPELINE.format(before=before, more=more, timeout=timeout, destination=destination))
        command = ["tailcar", "worker", "jobs", "--processes=2", "--grace=0"]
        self.worker = self.start(*command, cwd=self.folder, PYTHONDONTWRITEBYTECODE="1")
        runs = "select exists (select from tailcar_outbox.tailcar_worker where pid = %s and state = 'running')"
        until(lambda: self.outbox.value(runs, self.worker.pid))

    def enqueue(self, job_type="work", group=None, more="", destination="work"):
        function = f"tailcar_enqueue_in_group('{group}', " if group else "tailcar_enqueue_job("
        return self.outbox.value(
            f"select job_id from tailcar_outbox.{function}'{job_type}', destination => %s {more})", destination
        )

    def tailcar(self, *arguments):
        variables = os.environ | {"DATABASE_URL": self.outbox.url, "AWS_ENDPOINT_URL": "http://127.0.0.1:1"}
        return subprocess.run(["tailcar", "--database", *arguments], env=variables, capture_output=True, text=True, check=False)

    def act(self, *arguments):
        done = self.tailcar(*arguments, "--why=the advice says so", "--yes")
        assert done.returncode == 0, done
        return done

    def advice(self, job_id, words):
        """Waits until the advice for the job has these words, and returns it."""
        said = []

        def has_words():
            said.append((json.loads(self.tailcar("show", job_id).stdout)["reason"] or {}).get("advice", ""))
            return words in said[-1]

        until(has_words)
        return said[-1]

    def follow(self, advice):
        """Runs the command that the advice quotes."""
        done = self.tailcar(*shlex.split(re.search("`tailcar (.*?)`", advice)[1]), "--yes")
        assert done.returncode == 0, done

    def expect_cure(self, *job_ids):
        """Waits until exactly these jobs have had their effect, in this order, and the pipeline is healthy."""
        until(lambda: self.outbox.value(FINISHED))
        assert self.outbox.value(EFFECTS) == list(job_ids)
        until(lambda: self.tailcar("status", "--check").returncode == 0)


@pytest.fixture
def operator(outbox, start, tmp_path):
    return Operator(outbox, start, tmp_path)


def test_scheduled_job_and_snoozed_job_each_run_now(operator, outbox):
    operator.deploy(before='if job.key == "early": raise tailcar.Later(after=timedelta(days=1))')
    scheduled, snoozed = (operator.enqueue(more=", run_at => now() + '1 day'"), operator.enqueue(more=", key => 'early'"))
    operator.advice(scheduled, "run it now")
    operator.advice(snoozed, "run the job now")
    operator.deploy()

    operator.act("run-now", scheduled)
    until(lambda: outbox.value(SUCCEEDED))
    operator.act("run-now", snoozed)

    operator.expect_cure(scheduled, snoozed)


def test_jobs_behind_a_rate_run_in_order_once_it_is_raised(operator):
    limit = 'pipeline.limit("work", in_order=True, group_rate=({}, timedelta(days=1)))'
    operator.deploy(more=limit.format(1))
    job_ids = [operator.enqueue(group="acme") for _ in range(3)]
    operator.advice(job_ids[1], "raise the rate")

    operator.deploy(more=limit.format(3))

    operator.expect_cure(*job_ids)


def test_printed_statement_frees_a_job_that_a_transaction_has_locked(operator, outbox):
    job_id = operator.enqueue()
    holder = psycopg.connect(outbox.url)
    holder.execute("select from tailcar_outbox.outbox for update")
    operator.deploy()

    outbox.db.execute(re.search("`(.*)`", operator.advice(job_id, "pg_terminate_backend"))[1])

    operator.expect_cure(job_id)
    holder.close()


def test_jobs_that_run_out_of_time_succeed_with_a_longer_timeout(operator, outbox):
    operator.deploy(before="time.sleep(2)", timeout="timedelta(seconds=1)")
    dead, retrying = operator.enqueue(more=", max_attempts => 1"), operator.enqueue()
    until(lambda: "raise the timeout" in operator.tailcar("dead").stdout)
    operator.advice(retrying, "raise the timeout")

    operator.deploy(before="time.sleep(2)", timeout="timedelta(minutes=1)")
    until(lambda: outbox.value(SUCCEEDED))
    operator.act("redrive", dead)

    operator.expect_cure(retrying, dead)


def test_ordered_group_goes_on_once_the_job_of_a_wrong_writer_is_cancelled(operator):
    operator.deploy(more='pipeline.limit("work", in_order=True)')
    wrong, later = operator.enqueue("wrok", "acme"), operator.enqueue("work", "acme")
    assert "would break the group's ordering" in operator.advice(wrong, "cancel the job")

    operator.act("cancel", wrong)

    operator.expect_cure(later)


def test_jobs_of_a_removed_destination_run_once_they_are_moved(operator, outbox):
    operator.deploy()
    operator.deploy(destination="elsewhere")
    job_id = operator.enqueue()
    outbox.db.execute("update tailcar_outbox.tailcar_limit set held_until = now() where destination = 'work'")

    operator.follow(operator.advice(job_id, "tailcar move"))

    operator.expect_cure(job_id)


def test_grouped_jobs_of_a_removed_destination_run_in_order_once_their_type_is_back(operator, outbox):
    in_order = 'pipeline.limit("work", in_order=True)'
    operator.deploy(more=in_order)
    operator.deploy(destination="elsewhere")
    job_ids = [operator.enqueue(group="acme") for _ in range(3)]
    outbox.db.execute("update tailcar_outbox.tailcar_limit set held_until = now() where destination = 'work'")
    operator.advice(job_ids[0], "declare it again")

    operator.deploy(more=in_order)

    operator.expect_cure(*job_ids)


def test_ticks_that_pile_up_are_replaced_and_other_groups_lose_no_job(operator, outbox):
    other = 'pipeline.transaction(tailcar.JobType("other", Empty, destination="work"))(run)\npipeline.limit("work", concurrency=1)'
    operator.deploy(before="time.sleep(600)", more=other)
    ticks = [operator.enqueue(group="report", more=f", key => 'cron:2020-01-0{day}T00:00:00Z'") for day in (1, 2, 3)]
    operator.advice(ticks[2], "replaces their type")
    operator.deploy(more=other)
    until(lambda: outbox.value(SUCCEEDED) == 3)
    operator.stop()
    others = [operator.enqueue("other", "acme") for _ in range(3)]
    later = [operator.enqueue(group="report", destination="reports") for _ in range(3)]

    operator.deploy(more=f'{other}\npipeline.limit("reports", latest=(timedelta(0), timedelta(0)))', destination="reports")

    until(lambda: outbox.value(FINISHED))
    assert sorted(outbox.value(EFFECTS)) == sorted([*ticks, *others, later[-1]])
    assert operator.tailcar("status", "--check").returncode == 0
