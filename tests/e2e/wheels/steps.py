"""What a reader of the manual's pages for Python does."""

import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from e2e.support import alarms, emitted
from e2e.support.certificates import switch_on_tls
from e2e.support.programs import ALL_DONE, run_until, until
from tools.stack import aws, deploy, postgres, walk
from tools.stack.paths import PROJECT

from .project import Project

STACK = "shop-jobs"


class Steps:
    @pytest.fixture(autouse=True)
    def begin(self, servers, scratch, wheels):
        self.now, self.project = servers.now, Project(servers.now, scratch(), wheels)
        assert shutil.which("cargo", path=self.project.environment["PATH"]) is None

    def follow(self, page):
        walk.follow(PROJECT / page, self.project.folder, self.project.environment)

    def follow_tutorial(self, *, first_job):
        """Follows either the tutorial's first step, or all the others."""
        first, others = (PROJECT / "docs/python-tutorial.md").read_text().split("\n## 2. ")
        with tempfile.TemporaryDirectory() as folder:
            (page := Path(folder, "steps.md")).write_text(first if first_job else others)
            self.follow(page)

    def run_locally(self, module):
        """Until all jobs are done; returns what the handlers have printed."""
        project = self.project
        return run_until(lambda: project.rows(ALL_DONE), ["tailcar", "run", module], cwd=project.folder, env=project.environment)

    def deploy(self, *parameters):
        """From a fresh clone. The functions verify the server's certificate, and the relay runs only when it is invoked."""
        project = self.project
        project.move_to_fresh_clone()
        del project.environment["DATABASE_URL"]
        project.run("tailcar", "init", "--check")
        project.run("tailcar", "init", f"--stack={STACK}")
        project.run("sam", "build")
        assert project.run("git", "status", "--porcelain") == ""
        login = postgres.secret(project.server, project.database) | {"host": "localhost", "sslmode": "verify-full"}
        secret = aws.keep_secret(self.now, "owner", login | {"sslrootcert": switch_on_tls(project.server, "localhost").read_text()})
        self.deploy_built(f"DatabaseSecretArn={secret}", *parameters)

    def deploy_built(self, *parameters):
        parameters = ["Profile=manual", "AlarmEmail=none", f"DatabaseName={self.project.database}", *parameters]
        self.project.run("sam", "deploy", "--no-confirm-changeset", "--parameter-overrides", *parameters)
        self.stack = self.now | deploy.describe(self.now, {}, STACK)

    def invoke(self, function):
        return aws.invoke_or_fail(self.stack, self.stack["functions"][function], {})

    def relay_until(self, query):
        until(lambda: self.invoke("relay") and self.project.rows(query))

    def compiled_at_a_cold_start(self, function, module):
        built = self.project.folder / ".aws-sam/build" / function
        for source in built.rglob("*.py"):
            os.utime(source, (0, 0))  # as in SAM's zip files
        command = ["python", "-BSvc", f"import {module}"]
        said = subprocess.check_output(command, cwd=built, env=self.project.environment, stderr=subprocess.STDOUT, text=True)
        loaded = re.findall(f"# code object from '?({re.escape(str(built))}[^'\\n]+)", said)
        assert len(loaded) > 100
        return [file for file in loaded if file.endswith(".py")]

    def first_job(self):
        self.follow_tutorial(first_job=True)
        assert len((self.project.folder / "welcome.py").read_text().splitlines()) <= 25
        assert "Welcome, user 17!" in self.run_locally("welcome")
        (self.project.folder / "welcome.py").unlink()
        self.project.rows("delete from tailcar_outbox.job")

    def tutorial(self):
        project = self.project
        self.follow_tutorial(first_job=False)
        assert "Dear user 1" in self.run_locally("shop.jobs")
        self.deploy()
        assert self.compiled_at_a_cold_start("AccountsConsumerFunction", "shop.jobs") == []
        inbox = alarms.subscribe(self.stack, STACK)

        [[job]] = project.rows("""select job_id from tailcar_outbox.tailcar_enqueue_job('bonus', '{"user_id": 17}')""")
        self.relay_until("select from tailcar_outbox.jobs where dead_reason = 'NO_ACCOUNT'")
        assert "Destination accounts has dead jobs" in alarms.after_monitor(self.stack, inbox, "DeadJobs")["AlarmDescription"]
        project.rows("insert into account values (17, 0)")
        project.run("tailcar", "redrive", job, f"--stack={STACK}", "--why=repaired", "--yes")
        self.relay_until(ALL_DONE)

        assert project.rows("select cents from account") == [[500], [500]]
        until(lambda: sum(point.value for point in emitted.points(self.stack) if point.metric == "Succeeded") == 2)
        for function in ("reconciler", "janitor"):
            self.invoke(function)
        smoke = ["tailcar", "smoke", f"--stack={STACK}"]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        project.run("tailcar", "pause", "accounts", "--minutes=60", f"--stack={STACK}", "--why=outage")
        with subprocess.Popen(smoke, cwd=project.folder, env=project.environment, **pipes) as smoking:
            assert any("accounts is paused" in line for line in smoking.stderr)
            project.run("tailcar", "resume", "accounts", f"--stack={STACK}", "--why=over")
            until(lambda: self.invoke("relay") and smoking.poll() is not None)
            assert smoking.stdout.read() == "accounts: ok\n"
