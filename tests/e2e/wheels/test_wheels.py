"""The manual's pages for Python, from the wheels to a deploy on the emulator."""

import functools
import shutil
import signal
import subprocess
import unittest

from tools.adoption.service import clone, scratch
from tools.adoption.test_rust import until
from tools.database.ways import switch_on_tls
from tools.python import wheels
from tools.python.installed.project import Project
from tools.stack import aws, deploy, postgres, servers, walk
from tools.stack.paths import PROJECT
from tools.stack.rehearsal import alarms, emitted

STACK = "shop-jobs"
ALL_DONE = "select from tailcar_outbox.job having bool_and(status = 'SUCCEEDED')"


@functools.cache
def debug_wheels():
    wheels.build(folder := scratch(), optimised=False)
    return folder


class Case(unittest.TestCase):
    def begin(self, folder):
        temporary = servers.temporary()
        self.now, _ = temporary.__enter__()
        self.addCleanup(temporary.__exit__, None, None, None)
        self.project = Project(self.now, folder)
        self.assertIsNone(shutil.which("cargo", path=self.project.environment["PATH"]))

    def follow(self, page):
        walk.follow(PROJECT / page, self.project.folder, self.project.environment)

    def run_locally(self, module):
        """Until all jobs are done; returns what the handlers have printed."""
        options = {"cwd": self.project.folder, "env": self.project.environment, "stderr": subprocess.PIPE, "text": True}
        with subprocess.Popen(["tailcar", "run", module], **options) as run:
            try:
                until(lambda: self.project.rows(ALL_DONE))
            finally:
                run.send_signal(signal.SIGINT)
            printed = run.stderr.read()
        self.assertEqual(run.returncode, 0)
        return printed

    def deploy(self, *parameters):
        """From a fresh clone. The functions verify the server's certificate, and the relay runs only when it is invoked."""
        project = self.project
        project.move_to_fresh_clone()
        del project.environment["DATABASE_URL"]
        project.run("tailcar", "init", "--check")
        project.run("tailcar", "init", f"--stack={STACK}")
        project.run("sam", "build")
        self.assertEqual(project.run("git", "status", "--porcelain"), "")
        login = postgres.secret(project.server, project.database) | {"host": "localhost", "sslmode": "verify-full"}
        secret = aws.keep_secret(self.now, "owner", login | {"sslrootcert": switch_on_tls(project.server, "localhost").read_text()})
        parameters = ["Profile=manual", f"DatabaseName={project.database}", f"DatabaseSecretArn={secret}", *parameters]
        project.run("sam", "deploy", "--no-confirm-changeset", "--parameter-overrides", *parameters)
        self.stack = self.now | deploy.describe(self.now, {}, STACK)

    def invoke(self, function):
        return aws.invoke_or_fail(self.stack, self.stack["functions"][function], {})

    def relay_until(self, query):
        until(lambda: self.invoke("relay") and self.project.rows(query))

    def first_job(self):
        self.follow("docs/python.md")
        self.assertLessEqual(len((self.project.folder / "welcome.py").read_text().splitlines()), 25)
        self.assertIn("Welcome, user 17!", self.run_locally("welcome"))
        (self.project.folder / "welcome.py").unlink()
        self.project.rows("delete from tailcar_outbox.job")

    def tutorial(self):
        project = self.project
        self.follow("docs/python-tutorial.md")
        self.assertIn("Dear user 1", self.run_locally("shop.jobs"))
        self.deploy()
        inbox = alarms.subscribe(self.stack, STACK)

        [[job]] = project.rows("""select job_id from tailcar_outbox.tailcar_enqueue_job('bonus', '{"user_id": 17}')""")
        self.relay_until("select from tailcar_outbox.job where dead_reason = 'NO_ACCOUNT'")
        self.assertIn("destination accounts are dead", alarms.after_monitor(self.stack, inbox, "DeadJobs")["AlarmDescription"])
        project.rows("insert into account values (17, 0)")
        project.run("tailcar", "redrive", job, f"--stack={STACK}", "--why=repaired", "--yes")
        self.relay_until(ALL_DONE)

        self.assertEqual(project.rows("select cents from account"), [[500], [500]])
        until(lambda: sum(point.value for point in emitted.points(self.stack) if point.metric == "Succeeded") == 2)
        for function in ("reconciler", "janitor"):
            self.invoke(function)
        smoke = ["tailcar", "smoke", f"--stack={STACK}"]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        project.run("tailcar", "pause", "accounts", f"--stack={STACK}", "--why=outage")
        with subprocess.Popen(smoke, cwd=project.folder, env=project.environment, **pipes) as smoking:
            self.assertTrue(any("accounts is paused" in line for line in smoking.stderr))
            project.run("tailcar", "resume", "accounts", f"--stack={STACK}", "--why=over")
            until(lambda: self.invoke("relay") and smoking.poll() is not None)
            self.assertEqual(smoking.stdout.read(), "accounts: ok\n")


class Debug(Case):
    def test_first_job_and_tutorial_lead_to_an_alarm_and_a_redrive(self):
        self.begin(debug_wheels())
        self.first_job()
        self.tutorial()


class More(Case):
    def test_django_example_runs_locally_and_in_lambda(self):
        self.begin(debug_wheels())
        shutil.copytree(PROJECT / "python/example", self.project.folder, dirs_exist_ok=True)
        self.follow("python/example/README.md")
        order = "from django.test import Client; Client(SERVER_NAME='localhost').post('/orders', {'email': 'buyer@example.com'})"
        self.project.run("python", "manage.py", "shell", "--command", order)
        self.assertIn("To: buyer@example.com", self.run_locally("worker"))
        self.project.run("python", "manage.py", "shell", "--command", order)

        self.deploy()
        self.relay_until(ALL_DONE)

        self.assertEqual(self.project.rows("select order_id from shop_receipt order by 1"), [[1], [2]])

    def test_stack_that_only_publishes_has_no_python_and_sends_its_event(self):
        self.begin(debug_wheels())
        project, sqs = self.project, aws.client(self.now, "sqs")
        project.run("pip", "install", *debug_wheels().glob("*.whl"))
        (project.folder / "events.py").write_text('import tailcar\npipeline = tailcar.Pipeline(event_queues=["audit"])\n')
        project.run("tailcar", "init", "events", f"--stack={STACK}")
        queue = sqs.create_queue(QueueName="audit")["QueueUrl"]
        arn = sqs.get_queue_attributes(QueueUrl=queue, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
        self.deploy(f"AuditQueueArn={arn}")

        project.rows("select tailcar_outbox.tailcar_publish('audit', 'it has happened')")
        self.invoke("relay")

        self.assertEqual([message["Body"] for message in sqs.receive_message(QueueUrl=queue)["Messages"]], ["it has happened"])

    def test_optimised_wheels_that_pip_builds_from_a_git_url_do_the_same(self):
        folder, url = scratch(), f"git+{clone().as_uri()}"
        packages = [f"{url}#subdirectory=python", f"{url}#subdirectory=python/cli"]
        wheels.build_with_pip(folder, packages)
        self.begin(folder)
        self.first_job()
        self.tutorial()
