"""The market's stack."""

from pathlib import Path
from typing import Any

from tools.stack import cargo_build
from tools.stack.paths import TEMPLATE
from tools.stack.rehearsal import session

from .stack import Stack

EVENT_QUEUES = ("orders", "orders.fifo")


class MarketStack(Stack):
    SERVICE_MAY = "execute on function tailcar_enqueue, tailcar_publish"

    def __init__(self, now: dict[str, Any], folder: Path, configured_by: Path) -> None:
        """Its configuration is made from the `tailcar.toml` in the folder `configured_by`."""
        super().__init__(now, folder, EVENT_QUEUES)
        session.put(now, configured_by)
        self.parameters |= session.PARAMETERS
        arns = ",".join(self.arn(url) for url in self.event_queues.values())
        self.install(TEMPLATE.read_text().replace('&event-queues ""', f"&event-queues {arns}"), cargo_build.ALL_FUNCTIONS)
