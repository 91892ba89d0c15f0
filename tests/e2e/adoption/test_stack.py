"""The tutorial's pipeline as users deploy it: `tailcar init`, `sam build`, and `sam deploy` to the emulator."""

import json
import subprocess

import pytest

from e2e.support import alarms
from e2e.support.programs import until
from e2e.support.ticks import TICK_GAPS
from tools.stack import aws, cargo_build, deploy, postgres, process, sql, tools, walk, watched
from tools.stack.paths import HOME

from .service import TUTORIAL

BONUS = """select job_id from tailcar_outbox.tailcar_enqueue_job('bonus', '{"user_id": 17}', destination => 'accounts')"""


class TestStack:
    @pytest.fixture(autouse=True)
    def tutorial(self, service):
        self.service = service
        service.run(service.build("migrate"))
        walk.follow(TUTORIAL, service.folder, service.environment)
        service.environment |= {"PATH": tools.path_first(), "SAM_CLI_TELEMETRY": "0"}

    def test_cargo_lambda_watch_runs_the_pipeline_and_previews_actions(self, service, request):
        job, port = service.value("select job_id from tailcar_outbox.job"), process.free_port(service.folder)
        options = {"cwd": service.folder, "env": service.environment}
        command = watched.command(port, "--bin=jobs", "--ignore-changes")
        watch = process.serve("watch", service.folder, port, lambda: process.listens(port), command, **options)
        request.addfinalizer(lambda: process.end(watch))
        invoke = ["cargo", "lambda", "invoke", "--invoke-address=127.0.0.1", f"--invoke-port={port}", "--data-ascii"]

        preview = {"action": "cancel", "job_ids": [job], "dry_run": True, "who": "me", "why": "to start it"}

        assert job in service.run(*invoke, json.dumps(preview))

        until(lambda: service.value("select coalesce(max(cents), 0) from account") == 500)

    def test_two_stacks_beside_the_market_alarm_are_repaired_and_refuse_other_code(self, servers):
        self.edit("src/jobs.rs", "Pipeline::new()", "static M: sqlx::migrate::Migrator = sqlx::migrate!();\nPipeline::new()")
        self.edit("src/jobs.rs", "Pipeline::new()", "Pipeline::new().migrations(&M)")
        self.edit("src/jobs.rs", ".migrations(&M)", '.migrations(&M).every_with("* * * * *", |_| BonusMail { user_id: 0 })')
        cargo_build.build(["tailcar"], HOME / "logs/build.log")
        self.tailcar("init", "--bin=jobs")
        self.now = servers.now
        self.service.environment |= servers.now["aws"]
        self.service.run("sam", "build")
        deploy.deploy(servers.folder, servers.now, {"Profile": "manual"})
        self.deploy("production")
        self.deploy("staging", "--stack-name=staging")

        self.dead_job_is_reported_and_redriven()
        self.periodic_job_runs()
        assert self.rows("staging", "select count(*) from tailcar_outbox.job where job_type = 'bonus'") == [[0]]
        self.new_destination_takes_one_line_and_one_command()

    def dead_job_is_reported_and_redriven(self):
        stack = self.now | deploy.describe(self.now, {}, "shop-jobs")
        inbox = alarms.subscribe(stack, "shop-jobs")
        [[job]] = self.rows("production", BONUS)
        self.relay_until(stack, "select from tailcar_outbox.jobs where dead_reason = 'NO_ACCOUNT'")

        message = alarms.after_monitor(stack, inbox, "DeadJobs")

        command = f"tailcar dead --stack shop-jobs --region {self.now['aws']['AWS_REGION']}"
        assert f"Destination accounts has dead jobs. Run `{command}`" in message["AlarmDescription"]
        self.rows("production", "insert into account (user_id) values (17)")
        self.tailcar("redrive", job, "--stack=shop-jobs", "--why=repaired", "--yes")
        self.relay_until(stack, "select from account where cents = 500")

    def periodic_job_runs(self):
        stack = self.now | deploy.describe(self.now, {}, "shop-jobs")
        aws.invoke_or_fail(stack, stack["functions"]["reconciler"], {})
        self.relay_until(stack, "select from tailcar_outbox.jobs where starts_with(job_key, 'cron:') and status = 'SUCCEEDED'")
        aws.invoke_or_fail(stack, stack["functions"]["reconciler"], {})
        assert self.rows("production", TICK_GAPS) == [[60]]

    def new_destination_takes_one_line_and_one_command(self):
        self.edit("src/jobs.rs", '"accounts").retry_for', '"slow-mail").retry_for')
        self.service.run("sam", "build")
        with pytest.raises(subprocess.CalledProcessError):
            self.deploy("staging", "--stack-name=staging")
        assert "only the code has the destination slow-mail" in " ".join(aws.failures(self.now, "staging"))

        self.tailcar("init")
        self.service.run("sam", "build")
        self.deploy("staging", "--stack-name=staging", profile="local")

        assert self.tailcar("smoke", "--stack=staging") == "accounts: ok\nslow-mail: ok\n"
        left = "select from tailcar_outbox.job where job_type <> 'bonus-mail' union select from tailcar_outbox.artifact"
        assert self.rows("staging", left) == []

    def relay_until(self, stack, query):
        until(lambda: aws.invoke_or_fail(stack, stack["functions"]["relay"], {}) and self.rows("production", query))

    def deploy(self, database, *options, profile="manual"):
        postgres.ensure_database(self.now["postgres"], database)
        parameters = [f"Profile={profile}", f"DatabaseName={database}", f"DatabaseSecretArn={self.now['database_secret']}"]
        parameters.append("AlarmEmail=none")
        self.service.run("sam", "deploy", "--no-confirm-changeset", *options, "--parameter-overrides", *parameters)

    def edit(self, name, old, new):
        self.service.write(name, (self.service.folder / name).read_text().replace(old, new))

    def rows(self, database, statement):
        return sql.execute(self.now["postgres"], statement, database)

    def tailcar(self, *arguments):
        return self.service.run(cargo_build.program("tailcar"), *arguments)
