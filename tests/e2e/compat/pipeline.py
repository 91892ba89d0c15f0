"""The stack of the program in `ledger/`: a `Pipeline` on its own schema, with the template that `tailcar init` writes."""

import json
import os
import subprocess
from pathlib import Path
from typing import Any

from tools.stack import servers

from .stack import Stack
from .workspace import Workspace

DESCRIPTION = {
    "kind": "pipeline",
    "name": "ledger",
    "code_uri": ".",
    "destinations": {"ledger": {"max_receives": 20}},
    "event_queues": ["audit.fifo"],
}


def template_of(command: Workspace, **more: object) -> str:
    command.build("tailcar")
    return subprocess.check_output([command.program("tailcar"), "init", "--print", json.dumps(DESCRIPTION | more)], text=True)


class PipelineStack(Stack):
    SCHEMA = "tailcar_outbox"

    def __init__(self, now: dict[str, Any], folder: Path, first: Workspace) -> None:
        super().__init__(now, folder, ("audit.fifo",))
        self.parameters |= {"DatabaseName": servers.DATABASE, "AuditFifoQueueArn": self.arn(self.event_queues["audit.fifo"])}
        self.install(first, template=first)
        self.admit_functions(f"tailcar_{servers.DATABASE}_")
        self.rows(f"grant tailcar_{servers.DATABASE}_writer to service")
        self.install(first, template=first)

    def install(self, code: Workspace, template: Workspace) -> None:
        self.put(code, template_of(template))

    def write(self, code: Workspace, verb: str, name: str) -> str:
        """Runs the program as the service, which has only the writer's role."""
        url = f"postgres://service@127.0.0.1:{self.now['postgres']['port']}/{servers.DATABASE}"
        environment = {**os.environ, **self.now["aws"], "DATABASE_URL": url}
        return subprocess.check_output([code.program("ledger"), verb, name], env=environment, text=True).strip()
