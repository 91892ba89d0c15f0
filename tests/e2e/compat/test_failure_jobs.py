"""What the last release does with failure jobs and with payloads that it would have refused, on today's schema."""

import subprocess

import pytest

from e2e.support.programs import interrupt, running, until
from e2e.support.release import LAST

from .examples import on_todays_crates
from .pipeline import PipelineStack
from .test_workers import Bank, PythonBank
from .workspace import TODAY

pytestmark = pytest.mark.releases(LAST)

# The payload has the fields of both services' jobs, and a text that neither reads.
LARGE_JOBS = """select tailcar_enqueue_job('{}', jsonb_build_object('number', n, 'name', n::text, 'cents', n,
                                                                    'text', repeat('x', 1048000)))
                  from generate_series(1, 10) as n"""


@pytest.fixture(params=[Bank, PythonBank], ids=["rust", "python"])
def bank(request, server, old):
    old.build("bank", "tailcar")
    TODAY.build("tailcar")
    bank = request.param(server)
    subprocess.check_call([TODAY.program("tailcar"), "migrate"], env=bank.environment)
    return bank


def is_declared(bank):
    return bool(bank.rows("select from tailcar_job_type where failure_job_type is not null and failure_digest = digest"))


def test_death_that_the_release_records_gets_a_failure_job_until_the_rollback(bank, old):
    bank.rows("insert into trouble values ('booking', 0), ('booking', 1)")
    # It takes only the failure jobs, so the release records each death.
    todays_worker = [TODAY.program("tailcar"), "worker", "aftermath", "--processes=1", "--destinations=booking-failed"]

    with bank.worker(old):
        until(lambda: bank.rows("select from tailcar_job_type"))
        with running(todays_worker, **bank.in_python(TODAY)) as (process, _):
            until(lambda: is_declared(bank))
            bank.enqueue(old, [0])
            until(lambda: bank.done("booking-failed"))
            interrupt(process)
        until(lambda: not is_declared(bank))
        bank.enqueue(old, [1])
        until(lambda: bank.states().get("booking REFUSED") == 2)

    assert (bank.done("booking-failed"), bank.rows("select count(death) from job")) == ([0], [[1]])


def test_worker_of_the_release_runs_each_large_job_once(bank, old):
    bank.rows(LARGE_JOBS.format("mail"))

    with bank.worker(old):
        until(lambda: bank.states() == {"mail succeeded": 10})

    assert sorted(bank.done("mail")) == list(range(1, 11))


def test_consumer_of_the_release_runs_a_full_batch_of_large_jobs(release, old, servers):
    stack = PipelineStack(servers.now, servers.folder, old)
    stack.install(on_todays_crates(release), template=TODAY)
    stack.install(old, template=old)
    stack.rows(LARGE_JOBS.format("entry"))

    stack.work()

    assert stack.rows("select cents from entry order by cents") == [[cents] for cents in range(1, 11)]
