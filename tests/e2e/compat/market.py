"""The market's stack, on the shared layout."""

from pathlib import Path
from typing import Any

from tools.stack.rehearsal import session

from .stack import Stack
from .workspace import Workspace

EVENT_QUEUES = ("orders", "orders.fifo")


class MarketStack(Stack):
    def __init__(self, now: dict[str, Any], folder: Path, first: Workspace) -> None:
        super().__init__(now, folder, EVENT_QUEUES)
        session.put(now, first.root)
        self.parameters |= session.PARAMETERS
        self.install(first, template=first)
        self.admit_functions("tailcar_")
        self.rows("grant execute on function tailcar_enqueue, tailcar_publish to service")
        self.install(first, template=first)

    def install(self, code: Workspace, template: Workspace) -> None:
        arns = ",".join(self.arn(url) for url in self.event_queues.values())
        self.put(code, (template.root / "template.yaml").read_text().replace('&event-queues ""', f"&event-queues {arns}"))
