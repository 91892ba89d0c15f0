"""How many jobs a schedule gets for the ticks that it has missed."""

import pytest
from subject import until
from test_django_tasks import manage, outbox  # noqa: F401

pytestmark = pytest.mark.slow
TASK = """
@task
@options(every="0 * * * *")
def hourly(): ...

@task
@options(every="0 * * * *", max_age=__import__("datetime").timedelta(days=1))
def with_age(): ...
"""
JOBS = """
import dataclasses, tailcar
from shop.pipeline import pipeline

Nothing = dataclasses.make_dataclass("Nothing", [])
bill = tailcar.JobType("bill", Nothing)
pipeline.external(bill)(lambda job: None)
pipeline.every("CRON_TZ=America/Chicago 0 * * * *", bill, Nothing())
"""
OUTAGE = """insert into tailcar_outbox.tailcar_schedule (job_type, enqueued_until, expressions)
            select unnest(array['bill', 'shop.tasks.hourly', 'shop.tasks.with_age']), now() - interval '6 h',
                   array['CRON_TZ=America/Chicago 0 * * * *']"""
MISSED = """select array(select count(*) from tailcar_outbox.jobs
                          where substr(job_key, 6)::timestamptz < '{}' group by job_type order by job_type)"""


@pytest.mark.parametrize("host", [["worker", "--processes=1"], ["run"]], ids=lambda host: host[0])
def test_handler_gets_each_missed_tick_and_a_django_task_only_if_it_has_a_max_age(manage, outbox, start, tmp_path, host):  # noqa: F811
    manage("migrate")
    with open(tmp_path / "shop/tasks.py", "a") as file:
        file.write(TASK)
    (tmp_path / "jobs.py").write_text(JOBS)
    outbox.db.execute(OUTAGE)
    missed = MISSED.format(outbox.value("select now()"))

    start("tailcar", *host, "jobs", cwd=tmp_path)

    until(lambda: len(outbox.value(missed)) == 3)
    of_handler, of_task, with_age = outbox.value(missed)
    assert of_handler >= 5 and of_task <= 2 and with_age >= 5
    # Chicago is Django's default for TIME_ZONE.
    declared = "select schedules from tailcar_outbox.tailcar_job_type where job_type = 'shop.tasks.hourly'"
    assert outbox.value(declared) == ["CRON_TZ=America/Chicago 0 * * * *"]
