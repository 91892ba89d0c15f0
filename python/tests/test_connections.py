"""A job gets Tailcar's connection only for its transaction. Any other Django task connects at its first query."""

import json
import socket
from collections.abc import Callable
from pathlib import Path

import psutil
import pytest
from subject import SUCCEEDED, Outbox, until
from task_hosts import Tasks
from unruly import CALLS
from worker_site import PRELOAD, Site

pytestmark = pytest.mark.slow
Start = Callable[..., psutil.Popen]

KEPT = json.dumps({"CONN_MAX_AGE": 600})
KEEP_BRIEFLY = "from tailcar._worker.attempts import Attempts; Attempts.keep_seconds = 0.1"
# This does to the process's own connections what a proxy does to idle ones.
CUT = """
import psutil, psycopg
ports = [each.laddr.port for each in psutil.Process().net_connections()]
with psycopg.connect(os.environ["DATABASE_URL"]) as db:
    db.execute("select pg_terminate_backend(pid, 5000) from pg_stat_activity where client_port = any(%s)", [ports])
"""
REFUSED_ONCE = """
from unittest.mock import patch
if "REFUSED_{name}" not in os.environ:
    os.environ["REFUSED_{name}"] = "yes"
    with patch.dict(connection.settings_dict, USER="nobody"):
        write("refused")
write("once")
"""
in_a_worker = pytest.mark.parametrize("tasks", ["worker"], indirect=True)


def connections_of_processes(worker: psutil.Process) -> int:
    return sum(len(process.net_connections()) for process in worker.children(recursive=True))


def test_process_has_a_connection_only_while_it_runs_transactions(outbox: Outbox, start: Start, tmp_path: Path) -> None:
    site = Site(outbox, start, tmp_path, PRELOAD)
    worker = site.start(module=KEEP_BRIEFLY)
    site.add("wait_at('first')", CALLS)
    site.noted("first")
    assert connections_of_processes(worker) == 0

    site.add()
    site.add("time.sleep(0.2)", CALLS)
    site.add("wait_at('last')", CALLS)
    (tmp_path / "first").unlink()
    site.noted("last")
    assert (outbox.value(SUCCEEDED), connections_of_processes(worker)) == (3, 0)

    (tmp_path / "last").unlink()
    assert site.succeeded(site.add()) == (1, 1)
    until(lambda: connections_of_processes(worker) == 0)


def test_worker_without_transactions_says_why_it_cannot_connect(outbox: Outbox, start: Start, tmp_path: Path) -> None:
    site = Site(outbox, start, tmp_path, PRELOAD)
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        url = f"postgres://nobody@127.0.0.1:{unused.getsockname()[1]}/none"

        site.start(module="pipeline = tailcar.Pipeline(); pipeline.external(CALLS)(work)", DATABASE_URL=url)

        until(lambda: "Connection refused" in site.log())


@in_a_worker
def test_idle_process_closes_the_sessions_that_django_keeps(tasks: Tasks, outbox: Outbox, start: Start) -> None:
    for name in ("plain", "awaited"):
        tasks.add(name, f"write('row'); {KEEP_BRIEFLY}")

    worker = start("tailcar", "worker", "task_app", "--processes=1", *PRELOAD, DATABASE=KEPT)

    until(lambda: outbox.value(SUCCEEDED) == 2 and connections_of_processes(worker) == 0)


@pytest.mark.parametrize("database", ["{}", KEPT], ids=["default", "kept"])
def test_django_task_runs_once_if_idle_sessions_are_cut_before_its_first_query(tasks: Tasks, database: str) -> None:
    for before, name in (("atomic", "plain"), ("plain", "plain"), ("awaited", "awaited")):
        tasks.add(before, "sql('select 1')")
        tasks.add(name, f"{CUT}write('once')")

    assert (tasks.run(DATABASE=database), tasks.rows()) == (["SUCCEEDED"] * 6, ["once"] * 3)


@in_a_worker
def test_outage_at_the_first_query_of_a_django_task_costs_no_attempt_however_short_it_is(tasks: Tasks, outbox: Outbox) -> None:
    for name in ("plain", "awaited"):
        tasks.add(name, REFUSED_ONCE.format(name=name), attempts=2)

    assert (tasks.run(), tasks.rows()) == (["SUCCEEDED"] * 2, ["once"] * 2)
    assert (tasks.log().count("(blocked)"), outbox.value("select max(attempt_count) from tailcar_outbox.jobs")) == (2, 1)


@in_a_worker
def test_session_that_django_opens_is_set_up_and_passes_on_no_tenant_or_transaction(tasks: Tasks) -> None:
    for leave in ("sql('set search_path = tenant')", "sql('begin')", "django.db.transaction.atomic().__enter__()"):
        tasks.add("plain", leave)
        tasks.add("plain", "write(sql('show client_connection_check_interval'))")

    assert (tasks.run(DATABASE=KEPT), tasks.rows()) == (["SUCCEEDED"] * 6, ["1s"] * 3)
