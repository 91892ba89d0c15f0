"""Runs the Python services of docs/events.md as stacks and as workers, each on a database of its own."""

import io
import json
import os
import shutil
import signal
import subprocess
import time
import uuid
import zipfile
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

from samtranslator.yaml_helper import yaml_parse

from tools.stack import aws, cargo_build, deploy, postgres, sql
from tools.stack.paths import PROJECT
from tools.stack.python import environment
from tools.stack.walk import BLOCK

PATIENCE_S = 600
UNFINISHED = "tailcar_outbox.jobs where finished_at is null"


def until(holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while not holds():
        assert time.monotonic() < deadline, "it did not happen in time"
        time.sleep(0.3)


class Service:
    def __init__(self, now: dict[str, Any], folder: Path, module: str, cleanup: ExitStack) -> None:
        self.now, self.folder, self.name, self.module, self.cleanup = now, folder, folder.name, module, cleanup
        folder.mkdir()
        for file, _, text in BLOCK.findall((PROJECT / "docs/events.md").read_text()):
            if file:
                (folder / file).write_text(text)
        sql.execute(now["postgres"], f"create database {self.name} template template0")
        self.variables = environment.variables() | now["aws"] | {"DATABASE_URL": postgres.url(now["postgres"], self.name)}
        self.run("tailcar", "migrate")
        self.rows((folder / "tables.sql").read_text())

    def rows(self, statement: str) -> Any:
        return sql.execute(self.now["postgres"], statement, self.name)

    def count(self, rows: str) -> int:
        return int(self.rows(f"select count(*) from {rows}")[0][0])

    def edit(self, old: str, new: str) -> None:
        source = self.folder / f"{self.module}.py"
        assert old in source.read_text()
        source.write_text(source.read_text().replace(old, new))

    def run(self, *command: str) -> str:
        return subprocess.check_output(command, cwd=self.folder, env=self.variables, text=True)

    def start(self, *command: str) -> subprocess.Popen[bytes]:
        process = subprocess.Popen(command, cwd=self.folder, env=self.variables, start_new_session=True)
        self.cleanup.callback(kill, process)
        return process

    def relay(self) -> None:
        aws.invoke(self.now, f"{self.name}-relay", {})

    def set_available(self, is_available: bool) -> None:
        sql.execute(self.now["postgres"], f"alter database {self.name} allow_connections {is_available}")
        sql.execute(self.now["postgres"], f"select pg_terminate_backend(pid) from pg_stat_activity where datname = '{self.name}'")

    def deploy(self, **parameters: str) -> None:
        """Deploys what `tailcar init` writes. The functions run from the working tree, and the relay only when it is invoked."""
        self.run("tailcar", "init", self.module, "--stack", self.name)
        s3 = aws.client(self.now, "s3")
        s3.create_bucket(Bucket=deploy.BUCKET)
        key = uuid.uuid4().hex  # CloudFormation updates a function's code only if the key changes
        s3.put_object(Bucket=deploy.BUCKET, Key=key, Body=self._package())
        template = yaml_parse((self.folder / "template.yaml").read_text())
        for resource in template["Resources"].values():
            if resource["Type"] == "AWS::Serverless::Function":
                resource["Properties"]["CodeUri"] = {"Bucket": deploy.BUCKET, "Key": key}
                if "Handler" in resource["Properties"]:
                    resource["Properties"]["Handler"] = "entry.handler"
        secret = aws.keep_secret(self.now, self.name, postgres.secret(self.now["postgres"], self.name))
        parameters |= {"Profile": "manual", "DatabaseName": self.name, "DatabaseSecretArn": secret}
        deploy.put(self.now, self.name, template, parameters)

    def _package(self) -> bytes:
        describe = f"import json, {self.module}; print(json.dumps({self.module}.pipeline._describe()))"
        (self.folder / "pipeline.json").write_text(self.run("python", "-c", describe))
        if not (self.folder / "bootstrap").exists():
            shutil.copy(cargo_build.program("tailcar"), self.folder / "bootstrap")
        paths = list(map(str, [self.folder, environment.LIBRARY / "src", *environment.VENV.glob("lib/python*/site-packages")]))
        packed, bootstrap = io.BytesIO(), zipfile.ZipInfo("bootstrap")
        bootstrap.external_attr = 0o755 << 16
        with zipfile.ZipFile(packed, "w") as archive:
            archive.writestr(bootstrap, f"#!/bin/sh\nexec {self.folder}/bootstrap\n")
            archive.writestr("entry.py", f"import sys\nsys.path[:0] = {paths}\nfrom tailcar.function import handler\n")
        return packed.getvalue()


class Queue:
    def __init__(self, now: dict[str, Any], name: str) -> None:
        self.now, self.sqs = now, aws.client(now, "sqs")
        attributes = {"MaximumMessageSize": "1048576"} | ({"FifoQueue": "true"} if name.endswith(".fifo") else {})
        self.url = self.sqs.create_queue(QueueName=name, Attributes=attributes)["QueueUrl"]
        self.arn = self._attributes()["QueueArn"]

    def allow_aws_services(self) -> None:
        senders = {"Service": [f"{name}.amazonaws.com" for name in ("s3", "sns", "events")]}
        policy = {"Statement": [{"Effect": "Allow", "Principal": senders, "Action": "sqs:SendMessage", "Resource": self.arn}]}
        self.sqs.set_queue_attributes(QueueUrl=self.url, Attributes={"Policy": json.dumps(policy)})

    def subscribe_to_bus(self, source: str) -> None:
        self.allow_aws_services()
        bus = aws.client(self.now, "events")
        bus.put_rule(Name="all", EventPattern=json.dumps({"source": [source]}))
        bus.put_targets(Rule="all", Targets=[{"Id": "queue", "Arn": self.arn}])

    def is_empty(self) -> bool:
        return all(count == "0" for name, count in self._attributes().items() if name.startswith("ApproximateNumberOf"))

    def _attributes(self) -> Any:
        return self.sqs.get_queue_attributes(QueueUrl=self.url, AttributeNames=["All"])["Attributes"]


def kill(process: subprocess.Popen[bytes]) -> None:
    if process.poll() is None:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
