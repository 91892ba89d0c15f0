"""Each test has a database of its own on the server of DATABASE_URL, and finds the programs `tailcar` and `orders` on the path."""

import os
import signal
import subprocess
import uuid
from contextlib import suppress
from pathlib import Path

import psutil
import psycopg
import pytest
from django.db import connection
from hosts import Host
from subject import DRIVERS, Outbox
from task_hosts import Tasks

HERE = Path(__file__).parent
SERVER = os.environ["DATABASE_URL"]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    """Some tests log lone surrogates, which pytest-xdist cannot send from one process to another."""
    report = yield
    report.sections = [(title, text.encode(errors="backslashreplace").decode()) for title, text in report.sections]
    return report


def create(template):
    name = f"python_{uuid.uuid4().hex[:12]}"
    with psycopg.connect(SERVER, autocommit=True) as server:
        server.execute(f"create database {name} template {template}")
    return f"{SERVER.rpartition('/')[0]}/{name}"


@pytest.fixture(scope="session")
def migrated():
    url = create("template0")
    subprocess.run(["tailcar", "migrate"], env=os.environ | {"DATABASE_URL": url}, check=True, capture_output=True)
    with psycopg.connect(url) as db:
        # No key prevents a second row: only the claim does.
        db.execute("create table effect (id bigserial primary key, job_id text not null)")
        db.execute("create schema tenant; create table tenant.effect (like effect including all)")
    return url.rpartition("/")[2]


@pytest.fixture
def empty_url():
    return create("template0")


@pytest.fixture
def outbox(migrated):
    outbox = Outbox(create(migrated))
    yield outbox
    outbox.close()
    with psycopg.connect(SERVER, autocommit=True) as server:
        server.execute(f"drop database {outbox.url.rpartition('/')[2]} with (force)")


@pytest.fixture(params=DRIVERS)
def driver(request):
    return DRIVERS[request.param]


@pytest.fixture
def persistent(monkeypatch):
    """Django keeps its connection from job to job, so that what one leaves behind can reach the next."""
    monkeypatch.setitem(connection.settings_dict, "CONN_MAX_AGE", None)


@pytest.fixture
def start(outbox, tmp_path):
    started = []

    def start(*command, cwd=HERE, **variables):
        environment = os.environ | {"DATABASE_URL": outbox.url, "TAILCAR_PORT": "0", "FUNCTION_TIMEOUT_SECONDS": "4"} | variables
        environment["PYTHONPATH"] += f"{os.pathsep}{HERE}"
        # Nothing listens there: a local run needs no AWS.
        environment |= {"AWS_ENDPOINT_URL": "http://127.0.0.1:1", "AWS_EC2_METADATA_DISABLED": "true"}
        with open(tmp_path / "log", "ab") as log:
            options = {"cwd": cwd, "env": environment, "stdout": log, "stderr": log, "start_new_session": True}
            started.append(psutil.Popen(command or ["tailcar", "run", "app"], **options))
        return started[-1]

    yield start
    for run in started:
        with suppress(ProcessLookupError):
            os.killpg(run.pid, signal.SIGKILL)
        run.wait()
    print((tmp_path / "log").read_text(errors="replace")[-5000:])


@pytest.fixture
def host(request, outbox, start, tmp_path):
    """A test names the host through `parametrize(…, indirect=True)`."""
    return Host(request.param, outbox, start, tmp_path)


@pytest.fixture(params=["worker", "lambda"])
def tasks(request, outbox, start, tmp_path):
    return Tasks(request.param, outbox, start, tmp_path)
