"""A Python stack with `Profile=on-demand`. The relay's schedule is off, so only wake-ups move its jobs."""

import json

import pytest
from samtranslator.yaml_helper import yaml_parse

from e2e.support import alarms
from e2e.support.programs import until
from tools.stack import aws

from .steps import STACK, Steps

JOBS = """
import time
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone

import tailcar


@dataclass
class Step:
    name: str


step = tailcar.JobType("step", Step)
pipeline = tailcar.Pipeline()
pipeline.limit("step", in_order=True)


def add(db, name, in_s=0, group=None):
    step.enqueue(db, Step(name), key=name, group=group, run_at=datetime.now(timezone.utc) + timedelta(seconds=in_s))


@pipeline.transaction(step)
def run(job, db):
    name = job.payload.name
    if "slow" in name:
        time.sleep(5)
    if "flaky" in name and job.attempt < 3:
        raise OSError("not yet")
    if "snoozing" in name and not db.execute("select 1 from effect where name = 'repair'").fetchone():
        # A growing wait would, after slow deploys, be left to the schedule that is off.
        raise tailcar.Later("not yet", after=timedelta(seconds=5))
    if "broken" in name and not db.execute("select 1 from effect where name = 'repair'").fetchone():
        raise tailcar.Permanent("BROKEN", "on purpose")
    if "parent" in name:
        add(db, "child")
    db.execute("insert into effect (name) values (%s)", [name])
"""
ASLEEP = "select from tailcar_outbox.tailcar_wake_up where holder is null"


@pytest.mark.slow
class TestOnDemand(Steps):
    def test_wake_ups_alone_run_each_kind_of_job_and_no_change_of_profile_loses_one(self):
        self.deploy_with_a_service()
        project, inbox = self.project, alarms.subscribe(self.stack, STACK)

        for code, effects in [
            ("[add(db, f'slow {n}', group='a') for n in range(3)]", ["slow 0", "slow 1", "slow 2"]),
            ("add(db, 'flaky')", ["flaky"]),
            ("add(db, 'slow parent')", ["slow parent", "child"]),
            ("add(db, 'later', in_s=8)", ["later"]),
            ("add(db, 'late commit'); time.sleep(12)", ["late commit"]),
            ("add(db, 'broken', group='b'); add(db, 'parked', group='b'); add(db, 'tomorrow', in_s=86400)", []),
        ]:
            self.write(code)
            assert self.effects_when_asleep(len(effects)) == effects
        until(lambda: project.rows("select from tailcar_outbox.jobs where dead_reason = 'BROKEN'"))
        assert "Destination step has dead jobs" in alarms.after_monitor(self.stack, inbox, "DeadJobs")["AlarmDescription"]
        assert project.run("tailcar", "smoke", f"--stack={STACK}") == "wake-up: ok\nstep: ok\n"

        self.write("add(db, 'snoozing'); [add(db, f'slow {n}', group='a') for n in range(3, 8)]")
        self.change_to("economy")
        assert "WakeUrl" not in aws.outputs(self.now, STACK)
        assert "a wake-up to TAILCAR_WAKE_URL failed" in self.write("add(db, 'without a queue')")
        self.change_to("on-demand")
        project.rows("insert into effect (name) values ('repair')")
        self.write("step.reschedule(db, 'tomorrow', datetime.now(timezone.utc))")
        left = ["repair", *(f"slow {n}" for n in range(3, 8)), "snoozing", "tomorrow", "without a queue"]
        assert sorted(self.effects_when_asleep(len(left))) == left

        project.rows("insert into effect (name) values ('repair')")
        project.run("tailcar", "redrive", "--reason=BROKEN", f"--stack={STACK}", "--why=repaired", "--yes")
        assert self.effects_when_asleep(3) == ["repair", "broken", "parked"]

    def deploy_with_a_service(self):
        """The service has the variable, and no right but the policy."""
        project = self.project
        self.database_url = project.environment["DATABASE_URL"]
        (project.folder / "jobs.py").write_text(JOBS)
        project.run("sh", "-c", 'cp "$WHEELS"/tailcar-*.whl . && printf "%s\n" ./*.whl "psycopg[binary]" >requirements.txt')
        project.rows("create table effect (id serial, name text)")
        project.run("sh", "-c", 'pip install --quiet "$WHEELS"/tailcar_cli*.whl boto3 -r requirements.txt')
        project.run("tailcar", "init", "jobs", f"--stack={STACK}")
        self.deploy()
        built = project.folder / ".aws-sam/build/template.yaml"
        template = yaml_parse(built.read_text())
        template["Mappings"]["Times"]["on-demand"]["Schedule"] = "DISABLED"
        built.write_text(json.dumps(template))
        self.change_to("on-demand")

        outputs, iam = aws.outputs(self.now, STACK), aws.client(self.now, "iam")
        iam.create_user(UserName="service")
        iam.attach_user_policy(UserName="service", PolicyArn=outputs["WakePolicyArn"])
        key = iam.create_access_key(UserName="service")["AccessKey"]
        self.service = [
            f"TAILCAR_WAKE_URL={outputs['WakeUrl']}",
            f"AWS_ACCESS_KEY_ID={key['AccessKeyId']}",
            f"AWS_SECRET_ACCESS_KEY={key['SecretAccessKey']}",
        ]

    def change_to(self, profile):
        self.deploy_built(f"Profile={profile}")

    def write(self, code):
        """Runs `code` in a transaction of the service, and returns its log."""
        program = f"""import psycopg, sys; from jobs import *; sys.stderr = sys.stdout
with psycopg.connect({self.database_url!r}) as db: {code}"""
        return self.project.run("env", *self.service, "python", "-c", program)

    def effects_when_asleep(self, count):
        rows = self.project.rows
        until(lambda: len(rows("table effect")) >= count and rows(ASLEEP))
        return [name for _, name in sorted(rows("delete from effect returning id, name"))]
