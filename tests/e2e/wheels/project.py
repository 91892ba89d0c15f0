"""A Python project outside the checkout, with a new virtual environment and an empty database, on a machine without cargo."""

import os
import shutil
import subprocess
import sys
import uuid
from pathlib import Path
from typing import Any

from tools.stack import postgres, sql, tools


class Project:
    def __init__(self, now: dict[str, Any], home: Path, wheels: Path) -> None:
        self.folder, self.server, self.database = home / "shop", now["postgres"], f"shop_{uuid.uuid4().hex[:8]}"
        self.folder.mkdir()
        subprocess.check_call([sys.executable, "-m", "venv", home / "venv"])
        (home / "venv/bin/sam").symlink_to(tools.tool("sam"))
        path = os.pathsep.join(
            [str(home / "venv/bin"), *(each for each in os.get_exec_path() if not shutil.which("cargo", path=each))]
        )
        for name in (self.database, f"{self.database}_test"):
            sql.execute(self.server, f"create database {name}")
        url = postgres.url(self.server, self.database)
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(("AWS_", "PYTHON", "VIRTUAL_ENV"))}
        own = {"PATH": path, "WHEELS": str(wheels), "DATABASE_URL": url, "TEST_DATABASE_URL": f"{url}_test", "TAILCAR_PORT": "0"}
        self.environment: dict[str, str] = inherited | now["aws"] | own | {"SAM_CLI_TELEMETRY": "0"}

    def run(self, *command: str | Path) -> str:
        return subprocess.check_output(command, cwd=self.folder, env=self.environment, text=True)

    def rows(self, statement: str) -> Any:
        return sql.execute(self.server, statement, self.database)

    def move_to_fresh_clone(self) -> None:
        git = ["git", "-c", "user.name=Test", "-c", "user.email=test@example.com"]
        with open(self.folder / ".gitignore", "a") as ignored:
            ignored.write("__pycache__\n")
        for arguments in (["init"], ["add", "."], ["commit", "--message=Add jobs"], ["clone", ".", "../clone"]):
            self.run(*git, *arguments)
        self.folder = self.folder.with_name("clone")
