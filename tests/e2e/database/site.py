"""A service's folder and its migrated database, in which a test starts the command and `manage.py`."""

import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import HTTPCookieProcessor, ProxyHandler, build_opener

from e2e.support.programs import running, until
from tools.stack import postgres, sql
from tools.stack.servers import DATABASE

MANAGE = """
import os
from django.core.management import execute_from_command_line
os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
execute_from_command_line()
"""
SETTINGS = """
from pathlib import Path
INSTALLED_APPS = ["shop", "tailcar.django"]
TASKS = {"default": {"BACKEND": "tailcar.django.tasks.Backend"}}
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql"}}
"""
TASKS = """
import pathlib, time
from django.db import connection
from django_tasks import task
from tailcar.django.tasks import options

def note(name):
    connection.cursor().execute("insert into note values (%s)", [name])

@task
def plain(name):
    note(name)

@task
@options(atomic=True)
def atomic(name):
    note(name)

@task
def long(name):
    with open("started", "a") as file:
        file.write("once")
    while not pathlib.Path("finish").exists():
        time.sleep(0.05)
    note(name)
"""
PIPELINE = """
import os, django
os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
django.setup()
from tailcar.django._default_pipeline import pipeline
"""


class Site:
    def __init__(self, server: dict[str, Any], variables: dict[str, str], folder: Path) -> None:
        self.server, self.folder = server, folder
        # Nothing listens at that address.
        offline = {"AWS_ENDPOINT_URL": "http://127.0.0.1:1", "AWS_EC2_METADATA_DISABLED": "true"}
        self.variables = variables | offline | {"HOME": str(folder), "TAILCAR_PORT": "0"}
        self.browser = build_opener(ProxyHandler({}), HTTPCookieProcessor())
        (folder / "shop").mkdir()
        for name, text in {"manage.py": MANAGE, "settings.py": SETTINGS, "shop/tasks.py": TASKS, "jobs.py": PIPELINE}.items():
            (folder / name).write_text(text)
        assert self.run("tailcar", "migrate", DATABASE_URL=postgres.url(server, DATABASE)).returncode == 0
        self.rows("create table note (name text)")

    def run(self, *command: str, **variables: str) -> subprocess.CompletedProcess[str]:
        environment = self.variables | variables
        return subprocess.run(command, cwd=self.folder, env=environment, capture_output=True, text=True, check=False, timeout=120)

    @contextmanager
    def start(self, *command: str, **variables: str) -> Iterator[Path]:
        """Yields the file with its output."""
        with running(command, cwd=self.folder, env=self.variables | variables) as (_, log):
            yield log

    def arguments(self) -> str:
        """The command lines of all of Tailcar's processes."""
        listed = subprocess.check_output(["ps", "-wweo", "args"], text=True)
        return "\n".join(re.findall(r".*tailcar(?: worker| run|\._).*", listed))

    def configure_django(self, settings: str) -> None:
        with open(self.folder / "settings.py", "a") as file:
            file.write(f'DATABASES["default"].update(NAME="{DATABASE}", USER="postgres", {settings})\n')

    def rows(self, statement: str) -> Any:
        return sql.execute(self.server, statement, DATABASE)

    def enqueue(self, task: str, name: str) -> None:
        payload = f'{{"args": ["{name}"], "kwargs": {{}}}}'
        arguments = f"'shop.tasks.{task}', '{payload}', '{name}', destination => 'default'"
        self.rows(f"select tailcar_outbox.tailcar_enqueue_job({arguments})")

    def finish(self, name: str) -> None:
        """Waits for the job, which has to succeed at its first attempt and write its row once."""
        job = f"select attempt_count from tailcar_outbox.jobs where job_key = '{name}' and status = 'SUCCEEDED'"
        assert until(lambda: self.rows(job)) == [[1]]
        assert self.rows(f"select count(*) from note where name = '{name}'") == [[1]]

    def run_tasks(self, name: str) -> None:
        """One connects by itself, and the other gets Tailcar's connection."""
        for task in ("plain", "atomic"):
            self.enqueue(task, f"{task} {name}")
        for task in ("plain", "atomic"):
            self.finish(f"{task} {name}")

    def cut_connections(self) -> None:
        sql.execute(self.server, f"select pg_terminate_backend(pid) from pg_stat_activity where datname = '{DATABASE}'")

    def get(self, log: Path, path: str = "") -> tuple[int, str]:
        """Requests `path` under the address that a program has printed."""
        address = until(lambda: re.search(r"http://127\.0\.0\.1:\d+/pipeline\S*", log.read_text()))[0]
        try:
            response = self.browser.open(address + path)
        except HTTPError as refused:
            response = refused
        with response:
            return response.status, response.read().decode()
