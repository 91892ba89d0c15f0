"""Failure jobs and large payloads, in the test fixture and in each host. django_cases.py has those of tasks."""

from dataclasses import dataclass
from datetime import timedelta

import manual
import pytest
import tailcar
from subject import WORK, Work, until
from unruly import CALLS, WRITES, Code
from worker_site import PRELOAD, Site

ONCE = tailcar.JobType(WRITES.name, Code, destination="work", max_attempts=1)
WITH_FAILURE_JOB = """
failed = tailcar.JobType("failed", Code, destination="work")
pipeline.on_failure(WRITES, failed)

@pipeline.transaction(failed)
def record(job, db):
    db.execute("insert into effect (job_id) values (%s)", [f"{job.death.job_id} {job.death.reason} {len(job.payload.source)}"])
"""


@dataclass
class Upload:
    id: int


def test_example_and_test_of_the_manual_mark_the_row(tailcar_jobs, outbox):
    [(_, table)] = manual.blocks("jobs/retries.md", "sql")
    (_, example), _, (_, test) = manual.blocks("jobs/retries.md")
    outbox.db.execute(f"{table} insert into upload values (17)")
    names = globals() | {"pipeline": tailcar.Pipeline(), "upload": tailcar.JobType("upload", Upload)}

    @names["pipeline"].external(names["upload"])
    def refuse(_):
        raise tailcar.Permanent("TOO_BLURRY")

    exec(f"{example}\n{test}", names)
    names["test_upload_that_is_refused_is_marked"](tailcar_jobs, outbox.url)

    assert outbox.db.execute("select state, error from upload").fetchall() == [("failed", "TOO_BLURRY")]


def test_only_a_failure_job_has_a_death_and_it_has_the_last_error(tailcar_jobs, outbox):
    pipeline, failed, deaths = tailcar.Pipeline(), tailcar.JobType("failed", Work), []
    pipeline.on_failure(WORK, failed)
    pipeline.external(failed)(lambda job: deaths.append(job.death))

    @pipeline.external(WORK)
    def refuse(job):
        deaths.append(job.death)
        raise tailcar.Permanent("REFUSED", "the mailbox is closed")

    jobs = tailcar_jobs(pipeline, outbox.url)
    jobs.deliver_twice(WORK, Work())
    jobs.run_queued()

    dead = outbox.db.execute("select job_id, dead_reason, last_error from tailcar_outbox.jobs where status = 'DEAD'").fetchone()
    assert deaths == [None, tailcar.Death(*dead)] and "the mailbox is closed" in deaths[1].error


@pytest.mark.parametrize("flags", [[], ["--threads=2"]], ids=["processes", "threads"])
def test_worker_runs_the_failure_job_of_a_crash_and_of_an_expiry_with_the_largest_payload(outbox, start, tmp_path, flags):
    site = Site(outbox, start, tmp_path, PRELOAD)
    source = "os._exit(1) #".ljust(2**20 - 100, "x")
    crashed = site.add(source, ONCE)
    expired = site.add("", tailcar.JobType(WRITES.name, Code, destination="work", max_age=timedelta(seconds=1)))
    outbox.elapse("1 min")
    large_call = site.add(f"assert len(job.payload.source) == {len(source)} #".ljust(len(source), "x"), CALLS)

    site.start(*flags, module=WITH_FAILURE_JOB)

    until(lambda: outbox.value("select count(*) = 5 and every(finished_at is not null) from tailcar_outbox.jobs"))
    effects = set(outbox.value("select array(select job_id from effect)"))
    assert effects == {f"{crashed} ATTEMPTS_EXHAUSTED {len(source)}", f"{expired} EXPIRED 0"}
    assert site.succeeded(large_call) == (1, 0)


def test_cycle_of_failure_jobs_is_refused_with_its_line(outbox, start, tmp_path):
    site = Site(outbox, start, tmp_path, PRELOAD)

    worker = site.start(module="pipeline.on_failure(WRITES, CALLS)\npipeline.on_failure(CALLS, WRITES)")

    assert worker.wait(60) != 0
    assert "jobs, line 3: the failure jobs calls -> writes -> calls form a cycle" in site.log()


def test_many_large_payloads_are_written_in_several_statements(outbox):
    outbox.db.execute("""create function count_statement() returns trigger language plpgsql
                             as 'begin insert into public.effect (job_id) values (1); return null; end';
                         create trigger counted after insert on tailcar_outbox.job execute function count_statement()""")

    with outbox.db.transaction():
        enqueued = tailcar.enqueue_all(outbox.db, [WORK.job(Work("x" * 1_000_000))] * 17)

    assert (len({job.id for job in enqueued}), outbox.value("select count(*) from effect")) == (17, 2)
