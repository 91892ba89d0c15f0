"""What the fixture `servers` gives a test."""

from pathlib import Path
from typing import Any

from tools.stack import servers, sql


class Servers:
    def __init__(self, now: dict[str, Any], state: Path) -> None:
        self.now, self.folder, self.variables = now, state.parent, servers.variables(now, state)

    def rows(self, statement: str) -> Any:
        return sql.execute(self.now["postgres"], statement, servers.DATABASE)
