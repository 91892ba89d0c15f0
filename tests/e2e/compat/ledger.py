"""The stack of `programs/ledger.rs`: a `Pipeline`, with the template that `tailcar init` writes."""

import json
import os
import subprocess
from pathlib import Path
from typing import Any

from e2e.support.generated import DESTINATIONS, PYTHON
from tools.stack import servers

from .stack import Stack, released_event
from .workspace import TODAY

DESCRIPTION = {
    "kind": "pipeline",
    "name": "ledger",
    "code_uri": ".",
    "destinations": {"ledger": {"max_receives": 62}},
    "event_queues": ["audit.fifo"],
}
TEMPLATES = {"pipeline": {"artifacts": True}, "python": {"python": PYTHON}, "workers": {"destinations": DESTINATIONS}}
"""What each kind of template adds to the description."""
LEFT = {
    "succeeded": "succeeded",
    "by SQL": "succeeded",
    "dead": "dead",
    "retrying": "retrying",
    "claimed": "running",
    "lost": "queued",
    "in flight": "queued",
    "unsent": "queued",
    "scheduled": "scheduled",
    "cancelled": "cancelled",
}
"""The state in which a release leaves each job."""
KEYS = {name: f"{name} № 1" for name in LEFT}


def template(kind: str | None = None) -> str:
    TODAY.build("tailcar")
    description = DESCRIPTION | (TEMPLATES[kind] if kind else {})
    return subprocess.check_output([TODAY.program("tailcar"), "init", "--print", json.dumps(description)], text=True)


class LedgerStack(Stack):
    def __init__(self, now: dict[str, Any], folder: Path) -> None:
        super().__init__(now, folder, ("audit.fifo",))
        self.parameters |= {"DatabaseName": servers.DATABASE, "AuditFifoQueueArn": self.arn(self.event_queues["audit.fifo"])}
        self.install(template(), "ledger")

    def write(self, verb: str, name: str) -> str:
        """Runs the program as the service, which has only the writer's role."""
        url = f"postgres://service@127.0.0.1:{self.now['postgres']['port']}/{servers.DATABASE}"
        environment = {**os.environ, **self.now["aws"], "DATABASE_URL": url}
        return subprocess.check_output([TODAY.program("ledger"), verb, name], env=environment, text=True).strip()

    def states(self) -> dict[str, str | None]:
        found = dict(self.rows("select job_key, tailcar_job_state(job_id) from job"))
        return {name: found.get(key) for name, key in KEYS.items()}

    def leave_work_in_every_state(self) -> None:
        self.rows(f"insert into trouble values ('{KEYS['dead']}', true), ('{KEYS['retrying']}', false)")
        self.do("reconciler", released_event("reconciler"))  # enqueues the schedule's ticks
        self.rows(f"""
            set role service;
            select tailcar_enqueue_job('entry', '{{"name": "{KEYS["by SQL"]}", "cents": -700}}', '{KEYS["by SQL"]}', 'ledger')""")
        self.write("publish", KEYS["succeeded"])
        self._enqueue("succeeded", "dead", "retrying")
        self.work()
        self._enqueue("claimed")
        self.kill_in_handler("ledger", "entry", lambda: self.states()["claimed"] == "running")
        self._enqueue("lost")
        self.do("relay")
        list(self.take(self.now["queues"]["ledger"]))
        self._enqueue("in flight")
        self.do("relay")
        self._enqueue("unsent")
        self.write("publish", KEYS["unsent"])
        for name in ("scheduled", "cancelled"):
            self.write("schedule", KEYS[name])
        self.write("cancel", KEYS["cancelled"])

    def _enqueue(self, *names: str) -> None:
        for name in names:
            self.write("enqueue", KEYS[name])
