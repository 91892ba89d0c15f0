"""A stack on the emulator in which nothing happens by itself: the test invokes functions, delivers messages and moves time."""

import json
import os
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

from pg8000.native import Connection
from samtranslator.yaml_helper import yaml_parse

from e2e.support.deployment import Deployment
from e2e.support.release import LAST
from tools.stack import aws, cargo_build, deploy, postgres, process, sam, servers
from tools.stack.say import Failed, step

from . import clock
from .workspace import TODAY

ROLES = "collector relay consumer dead_letter reconciler sweeper janitor monitor operator api inbox"


class Stack(Deployment):
    PROFILE = "economy"
    """It has production's timeouts, and a relay that returns when it has sent everything."""
    SERVICE_MAY = f"tailcar_{servers.DATABASE}_writer"
    """What the user `service` is granted."""

    def __init__(self, now: dict[str, Any], folder: Path, event_queues: tuple[str, ...]) -> None:
        super().__init__(now, folder)
        self.sqs = self.client("sqs")
        self.event_queues = {name: self._create_queue(name) for name in event_queues}
        self.parameters = {"Profile": self.PROFILE, "DatabaseSecretArn": now["database_secret"]}

    def install(self, template: str, program: str) -> None:
        """Deploys today's functions. Neither they nor the service log in as the owner, so that a lost permission shows."""
        TODAY.build(program, "tailcar")
        # A restored outbox has these users, and names the stack that it was dumped from.
        if self.rows("select from pg_roles where rolname = 'functions'"):
            template = template.replace("ShareOutbox: false", "ShareOutbox: true")
        else:
            self._put(template, program)
            roles = ", ".join(f"tailcar_{servers.DATABASE}_{role}" for role in ROLES.split())
            self.rows(f"create role functions login in role {roles}")
            self.rows(f"create role service login; grant {self.SERVICE_MAY} to service")
        login = {**postgres.secret(self.now["postgres"], servers.DATABASE), "username": "functions"}
        self.parameters["FunctionSecretArn"] = aws.keep_secret(self.now, "functions", login)
        self._put(template, program)

    def _put(self, template: str, program: str) -> None:
        described = yaml_parse(template)
        for function, _ in deploy._functions(described):
            function["Properties"].pop("Events", None)
        with step("Deploying"):
            code = deploy._with_code(self.now, described, in_one=program == cargo_build.ALL_FUNCTIONS)
            deploy.put(self.now, sam.STACK, code, self.parameters)
        self.now = {**self.now, **deploy.describe(self.now, self.parameters)}

    def kill_in_handler(self, destination: str, table: str, is_claimed: Callable[[], bool]) -> None:
        """Delivers what is due, and kills the consumer while its handler waits for a lock on `table`."""
        server, function = self.now["postgres"], self.now["functions"][f"{destination}-consumer"]
        login = {"port": server["port"], "password": server["password"], "database": servers.DATABASE}
        with closing(Connection("postgres", "127.0.0.1", **login)) as rival, ThreadPoolExecutor() as background:
            rival.run(f"begin; lock table {table}")
            background.submit(self.work)
            self.until("the job is claimed", is_claimed)
            process.kill_children(self.now["emulator"]["pid"], "AWS_LAMBDA_FUNCTION_NAME", function)

    def request(self, function: str, target: str, body: str | None = None, content_type: str = "application/json") -> Any:
        """Sends a GET, or a POST of `body`, as the function's URL would. Returns the response's JSON, or else its text."""
        path, _, query = target.partition("?")
        event = released_event("api") | {"rawPath": path, "rawQueryString": query, "body": body}
        event["headers"]["content-type"] = content_type
        event["requestContext"]["http"] |= {"method": "POST" if body else "GET", "path": path}
        event["requestContext"]["authorizer"] = {"iam": {"userArn": "ada"}}
        response = json.loads(self.do(function, event))
        if response["statusCode"] >= 400:
            raise Failed(f"{function} responds to {target} with {response['statusCode']}: {response['body'][-500:]}")
        return json.loads(response["body"]) if "json" in response["headers"].get("content-type", "") else response.get("body")

    def tailcar(self, *arguments: str) -> None:
        environment = {**os.environ, **self.now["aws"]}
        subprocess.run([TODAY.program("tailcar"), *arguments], env=environment, stdout=subprocess.DEVNULL, check=True)

    def take(self, url: str) -> Iterator[list[dict[str, Any]]]:
        """Empties a queue, batch by batch."""
        while batch := self.sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10, MessageAttributeNames=["All"]).get(
            "Messages"
        ):
            for message in batch:
                self.sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
            yield batch

    def deliver(self, destination: str, bodies: list[str]) -> None:
        records = [{"messageId": str(position), "body": body} for position, body in enumerate(bodies)]
        self.do(f"{destination}-consumer", {"Records": records})

    def work(self) -> None:
        """Sends what is due and delivers each message once. A job that does not finish needs the reconciler."""
        self.do("relay")
        for destination, url in self.now["queues"].items():
            for batch in self.take(url):
                self.deliver(destination, [message["Body"] for message in batch])

    def elapse(self, interval: str) -> None:
        clock.elapse(self.now["postgres"], interval)

    def _create_queue(self, name: str) -> str:
        attributes = {"FifoQueue": "true"} if name.endswith(".fifo") else {}
        return str(self.sqs.create_queue(QueueName=name, Attributes=attributes)["QueueUrl"])

    def arn(self, url: str) -> str:
        return str(self.sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"])


def released_event(function: str) -> Any:
    return json.loads((LAST.source() / f"docs/events/{function}.json").read_text())
