"""Jobs that meet a release other than their writer's, in a worker and in Lambda. Waits are skipped by making their jobs due."""

import sys

import pytest
import tailcar
from releases import Plain
from subject import until
from task_hosts import Call

pytestmark = pytest.mark.slow

# It plays the relay and SQS until it is ended.
LAMBDA = """
import os, signal, time, types, psycopg
from tailcar.function import handler
db, stop = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True), []
signal.signal(signal.SIGTERM, lambda *_: stop.append(True))
send = '''update tailcar_outbox.outbox set sent_at = now(), send_at = null
           where send_at <= now() returning job_id, tailcar_outbox.tailcar_message(1, job_type, job_id, redrive_generation)'''
while not stop:
    db.execute("select tailcar_outbox.tailcar_admit('default')")
    records = [{"messageId": job_id, "body": body} for job_id, body in db.execute(send)]
    while records:
        response = handler({"Records": records}, types.SimpleNamespace(get_remaining_time_in_millis=lambda: 45000))
        records = [each for each in records if {"itemIdentifier": each["messageId"]} in response["batchItemFailures"]]
    time.sleep(0.01)
"""
SKIP_WAITS = """update tailcar_outbox.outbox set next_attempt_at = now(), send_at = case when send_at is not null then now() end
                 where status = 'RETRY' and next_attempt_at > now()"""
ALL_WAIT = "every(coalesce(unrunnable_count, 0) >= 3)"
ALL_END = "every(finished_at is not null)"


@pytest.fixture(params=["lambda", "worker", "threads"])
def run(request, outbox, start):
    """Runs the destination `default` with a release, until an aggregate over all jobs is true."""

    def run(release, condition, app="releases"):
        if request.param == "lambda":
            function = {"TAILCAR_APP": f"{app}:pipeline", "TAILCAR_FUNCTION": "default-consumer", "LEASE_MARGIN_SECONDS": "1"}
            host = start(sys.executable, "-c", LAMBDA, RELEASE=release, **function)
        else:
            threads = f"--threads={4 if request.param == 'threads' else 1}"
            host = start("tailcar", "worker", app, "--processes=1", "--destinations=default", threads, RELEASE=release)
        until(
            lambda: outbox.value(f"select {condition} from tailcar_outbox.tailcar_job_detail") or not outbox.db.execute(SKIP_WAITS)
        )
        host.terminate()
        host.wait(60)

    return run


def add(outbox, **options):
    """Enqueues a job with one attempt, as the first release does."""
    return tailcar.JobType("export", Plain, destination="default", max_attempts=1).enqueue(outbox.db, Plain(), **options).id


def state(outbox, job_id):
    job = outbox.job(job_id)
    return job.status, job.attempt_count, job.deferred_count, job.effects


@pytest.mark.parametrize(
    ("release", "group", "why"),
    [
        ("locale", None, "does not match WithLocale: locale"),
        ("removed", None, "no handler for export jobs in default"),
        ("moved", "acme", "since it has a group. Stop the type's writers"),
        ("moved limited", None, "has a limit. Stop the type's writers"),
    ],
)
def test_job_outlasts_a_release_that_cannot_run_it(outbox, run, release, group, why):
    job_id = add(outbox, group=group)
    outbox.elapse("2 h")

    run(release, ALL_WAIT)
    assert state(outbox, job_id) == ("RETRY", 0, 0, 0)
    assert why in outbox.job(job_id).last_error

    run("", ALL_END)
    assert state(outbox, job_id) == ("SUCCEEDED", 1, 0, 1)
    assert outbox.value("select count(*) from tailcar_outbox.job") == 1


def test_job_that_no_release_can_read_dies_in_the_end(outbox, run):
    job_id = add(outbox)

    run("locale", ALL_END)

    assert outbox.job(job_id).dead_reason == "BAD_PAYLOAD"


def test_job_of_a_type_that_has_moved_runs_where_it_waits(outbox, run):
    job_id = add(outbox)

    run("moved", ALL_END)

    assert state(outbox, job_id) == ("SUCCEEDED", 1, 0, 1)


def test_django_task_waits_if_its_arguments_do_not_fit_but_not_if_it_raises_the_same_error(outbox, run):
    plain = tailcar.JobType("task_app.plain", Call, destination="default", max_attempts=1)
    unfit, raising = (plain.enqueue(outbox.db, Call(args, {})).id for args in ([], ["len()"]))

    run("", "every(finished_at is not null or coalesce(unrunnable_count, 0) >= 3)", app="task_app")

    assert state(outbox, unfit)[:2] == ("RETRY", 0)
    assert "missing a required argument: 'source'" in outbox.job(unfit).last_error
    assert outbox.job(raising).dead_reason == "TASK_FAILED"
