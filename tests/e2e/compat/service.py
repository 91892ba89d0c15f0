"""A service in `programs` whose workers need no AWS."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from e2e.support.programs import interrupt, running
from tools.stack import postgres, sql
from tools.stack.servers import DATABASE

from .workspace import TODAY


class Service:
    WORKER: tuple[str, ...]
    """The program that runs a worker, and its arguments."""

    def __init__(self, server: dict[str, Any]) -> None:
        TODAY.build(self.WORKER[0], "tailcar")
        no_aws = {"AWS_ENDPOINT_URL": "http://127.0.0.1:1", "AWS_EC2_METADATA_DISABLED": "true"}
        self.server, self.variables = server, no_aws | {"DATABASE_URL": postgres.url(server, DATABASE)}

    def rows(self, statement: str) -> Any:
        return sql.with_outbox(self.server, statement, DATABASE)

    def tailcar(self, *arguments: str) -> None:
        subprocess.check_call([TODAY.program("tailcar"), *arguments], env=os.environ | self.variables)

    @contextmanager
    def worker(self) -> Iterator[None]:
        program, *arguments = self.WORKER
        with running([TODAY.program(program), *arguments], env=os.environ | self.variables) as (process, _):
            yield
            interrupt(process)
