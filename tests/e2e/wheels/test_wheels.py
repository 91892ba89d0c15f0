"""The manual's pages for Python, from the wheels to a deploy on the emulator."""

import shutil

import pytest

from e2e.support import pages
from e2e.support.programs import ALL_DONE, interrupt, running
from e2e.support.ticks import TICK_GAPS
from tools.stack import aws
from tools.stack.paths import PROJECT
from tools.stack.python.wheels import build

from .steps import STACK, Steps

DJANGO = PROJECT / "docs/django.md"
TASKS = "TASKS = {'default': {'BACKEND': 'tailcar.django.tasks.Backend', 'QUEUES': ['default', 'mail', 'bulk']}}"
ENQUEUE = """
from shop.tasks import *
order = Order.objects.create(email="buyer@example.com")
write_receipt.enqueue(order.pk)
for queue in ["mail", "bulk"] * 10:
    mail_receipt.using(queue_name=queue).enqueue(order.pk)
"""
LEDGER = """
from dataclasses import dataclass
from datetime import timedelta
import tailcar

@dataclass
class Empty: ...

pipeline = tailcar.Pipeline(event_queues=["audit.fifo"])
booking, tick = tailcar.JobType("booking", Empty), tailcar.JobType("tick", Empty, destination="booking")
pipeline.external(tick)(print)
pipeline.every("* * * * *", tick, Empty())
pipeline.limit("booking", in_order=True, group_rate=(4, timedelta(hours=1)))

@pipeline.transaction(booking)
def book(job, db):
    for part in "12":
        tailcar.publish(db, "audit.fifo", job.key + part, ordering_key=job.group)
    assert (job.key, job.attempt) != ("b", 1)
"""


class TestDebug(Steps):
    def test_first_job_and_tutorial_lead_to_an_alarm_and_a_redrive(self):
        self.first_job()
        self.tutorial()


@pytest.mark.slow
class TestMore(Steps):
    def test_django_example_runs_locally_and_in_lambda(self):
        shutil.copytree(PROJECT / "python/example", self.project.folder, dirs_exist_ok=True)
        self.follow("python/example/README.md")
        order = "from django.test import Client; Client(SERVER_NAME='localhost').post('/orders', {'email': 'buyer@example.com'})"
        self.project.run("python", "manage.py", "shell", "--command", order)
        assert "To: buyer@example.com" in self.run_locally("shop.pipeline")
        self.project.run("python", "manage.py", "shell", "--command", order)

        self.deploy()
        self.relay_until(ALL_DONE)

        assert self.project.rows("select order_id from shop_receipt order by 1") == [[1], [2]]

    def test_djangos_tasks_run_in_lambda_and_in_a_worker_that_the_stack_leaves_two_queues(self):
        project = self.project
        shutil.copytree(PROJECT / "python/example", project.folder, dirs_exist_ok=True)
        (project.folder / "requirements.txt").write_text("dj-database-url\ndjango<6\ndjango-tasks\npsycopg[binary]\n")
        files = {name: text.replace("from django.tasks", "from django_tasks") for name, text in pages.files(DJANGO).items()}
        files["shop/settings.py"] = (project.folder / "shop/settings.py").read_text() + TASKS
        files["shop/pipeline.py"] += "pipeline.leave_to_workers('mail')\npipeline.leave_to_workers('bulk')\n"
        # The example's own tests need its own pipeline, so the page's files replace that only afterwards.
        self.follow("python/example/README.md")
        pages.write(project.folder, files)
        for generated in ("template.yaml", "samconfig.toml"):
            (project.folder / generated).unlink()
        project.run("tailcar", "init", "shop.pipeline", f"--stack={STACK}")
        project.run("python", "manage.py", "shell", "--command", ENQUEUE)
        environment = dict(project.environment)
        self.deploy()
        queues = [f"--queue={name}={self.stack['queues'][name]}" for name in ("mail", "bulk")]

        with running(["tailcar", "worker", "shop.pipeline", "--processes=1", *queues], cwd=project.folder, env=environment) as (
            worker,
            log,
        ):
            self.relay_until(ALL_DONE)
            interrupt(worker)

            assert log.read_text().count("To: buyer@example.com") == 21
        assert project.rows("select count(*) from shop_receipt") == [[1]]
        assert project.rows("select error from tailcar_outbox.job_failure") == []

    def test_stack_keeps_ticks_limits_and_the_order_of_jobs_and_events(self, wheels):
        project, sqs = self.project, aws.client(self.now, "sqs")
        project.run("pip", "install", *wheels.glob("*.whl"), "psycopg[binary]")
        [library] = wheels.glob("tailcar-*.whl")
        pages.write(project.folder, {"ledger.py": LEDGER, "requirements.txt": f"{library}\npsycopg[binary]\n"})
        project.run("tailcar", "init", "ledger", f"--stack={STACK}")
        queue = sqs.create_queue(QueueName="audit.fifo", Attributes={"FifoQueue": "true"})["QueueUrl"]
        arn = sqs.get_queue_attributes(QueueUrl=queue, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
        self.deploy(f"AuditFifoQueueArn={arn}")

        for key in "abcde":
            project.rows(f"select tailcar_outbox.tailcar_enqueue_in_group('acme', 'booking', key => '{key}')")
        project.rows("select tailcar_outbox.tailcar_set_schedule('tick', 'globex', '* * * * *', group_name => 'globex')")
        project.rows("update tailcar_outbox.tailcar_stored_schedule set enqueued_until = now() - interval '2 min'")
        self.invoke("reconciler")
        self.relay_until("select from tailcar_outbox.jobs where group_name = 'globex' and status = 'SUCCEEDED' offset 1")
        self.relay_until("select from tailcar_outbox.jobs where job_key = 'c' and status = 'SUCCEEDED'")
        self.invoke("reconciler")
        self.invoke("relay")

        # The retry of b has used the fourth turn of the hour.
        parked = "select job_key from tailcar_outbox.tailcar_job_detail where job_type = 'booking' and is_parked order by 1"
        assert project.rows(parked) == [["d"], ["e"]]
        events = sqs.receive_message(QueueUrl=queue, MaxNumberOfMessages=10)["Messages"]
        assert [event["Body"] for event in events] == ["a1", "a2", "b1", "b2", "c1", "c2"]
        assert project.rows(TICK_GAPS) == [[60]]

    def test_stack_that_only_publishes_has_no_python_and_sends_its_event(self, wheels):
        project, sqs = self.project, aws.client(self.now, "sqs")
        project.run("pip", "install", *wheels.glob("*.whl"))
        (project.folder / "events.py").write_text('import tailcar\npipeline = tailcar.Pipeline(event_queues=["audit"])\n')
        project.run("tailcar", "init", "events", f"--stack={STACK}")
        queue = sqs.create_queue(QueueName="audit")["QueueUrl"]
        arn = sqs.get_queue_attributes(QueueUrl=queue, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
        self.deploy(f"AuditQueueArn={arn}")

        project.rows("select tailcar_outbox.tailcar_publish('audit', 'it has happened')")
        self.invoke("relay")

        assert [message["Body"] for message in sqs.receive_message(QueueUrl=queue)["Messages"]] == ["it has happened"]


@pytest.mark.slow
class TestMoreFromGit(Steps):
    @pytest.fixture
    def wheels(self, scratch, clone):
        build(folder := scratch(), optimised=False, git_url=clone.as_uri())
        return folder

    def test_wheels_that_pip_builds_from_a_git_url_do_the_same(self):
        self.first_job()
        self.tutorial()
