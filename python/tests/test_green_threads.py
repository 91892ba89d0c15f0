"""Services that monkey-patch with gevent or eventlet, before or after Tailcar has been imported."""

import os
import signal
import ssl
import subprocess
import sys
import threading
from http.server import ThreadingHTTPServer

import pytest
import tailcar
from drivers import Work
from hosts import HOSTS
from subject import until
from task_hosts import Call
from test_wake import Sqs

pytestmark = pytest.mark.slow
PATCHES = {
    "gevent": "from gevent import monkey; monkey.patch_all()",
    "eventlet": "import eventlet; eventlet.monkey_patch()",
    "gevent, real threads": "from gevent import monkey; monkey.patch_all(thread=False)",
    "gevent, real select": "from gevent import monkey; monkey.patch_all(select=False)",
}
NO_LIBRARY = "import sys; sys.modules.update(gevent=None, eventlet=None)"
each_library = pytest.mark.parametrize("patch", ["gevent", "eventlet"])
JOBS = """
import asyncio, os, pathlib, time, tailcar
from datetime import timedelta
from drivers import WORK, Work
pipeline = tailcar.Pipeline()

def kind(name):
    return tailcar.JobType(name, Work, destination="work")

@pipeline.external(WORK)
def work(job):
    pathlib.Path(f"began {job.id}").touch()
    while len(list(pathlib.Path().glob("began *"))) < int(os.environ.get("TOGETHER", os.environ["AT_ONCE"])):
        time.sleep(0.02)
    if job.key == "fails" and job.attempt == 1:
        raise ValueError("once")
    if job.key == "crashes" and job.attempt == 1:
        os._exit(7)
    if job.key == "wakes":
        tailcar.wake()
    if job.key == "watches" and tailcar.stop_signal().wait(600):
        raise RuntimeError("told to stop")

@pipeline.transaction(kind("writes"))
def writes(job, db):
    db.execute("insert into effect (job_id) select %s from pg_sleep(0.05)", [job.id])

@pipeline.external(kind("hangs"), timeout=timedelta(seconds=1))
def hangs(job):
    if job.attempt == 1:
        time.sleep(600)
"""
ASYNC = """
@pipeline.external(kind("awaits"))
async def awaits(job):
    await asyncio.sleep(0.05)
"""


def add(outbox, name, key=None):
    return tailcar.JobType(name, Work, destination="work").enqueue(outbox.db, Work(), key=key).id


@pytest.fixture(params=["by the service", "before tailcar"])
def first_line(request, patch, tmp_path, monkeypatch):
    if request.param == "by the service":
        return PATCHES[patch]
    (tmp_path / "site").mkdir()
    (tmp_path / "site/sitecustomize.py").write_text(PATCHES[patch])
    monkeypatch.setenv("PYTHONPATH", f"{tmp_path}/site{os.pathsep}{os.environ['PYTHONPATH']}")
    return ""


@each_library
@pytest.mark.parametrize("host", ["worker", "lambda", "local run"], indirect=True)
def test_every_kind_of_handler_runs_and_keeps_its_timeout(outbox, host, first_line):
    for name, key in (("work", "fails"), ("awaits", None), ("writes", None), ("hangs", None), ("work", None)):
        add(outbox, name, key)

    host.run(first_line + JOBS + ASYNC)

    assert host.statuses() == {"SUCCEEDED": 5}
    assert set(host.failures()) == {"ValueError: once", "it was stopped at its type's timeout of 1 s"}


@each_library
@pytest.mark.parametrize("host", ["worker with threads", "lambda with threads"], indirect=True)
def test_ten_jobs_run_side_by_side(outbox, host, first_line):
    for key in ["fails", *map(str, range(11))]:
        add(outbox, "work", key)
    add(outbox, "writes")

    host.run(first_line + JOBS)

    assert (host.statuses(), host.failures(), "has patched" in host.log()) == ({"SUCCEEDED": 13}, ["ValueError: once"], False)


@pytest.mark.parametrize("patch", ["gevent, real threads", "gevent, real select"])
@pytest.mark.parametrize("host", ["worker", "worker with threads", "lambda with threads"], indirect=True)
def test_patch_may_leave_a_module_out(outbox, host, patch):
    for key in ["fails", *map(str, range(9))]:
        add(outbox, "work", key)

    host.run(PATCHES[patch] + JOBS)

    assert (host.statuses(), host.failures()) == ({"SUCCEEDED": 10}, ["ValueError: once"])


@each_library
@pytest.mark.parametrize("host", ["worker"], indirect=True)
def test_preloaded_processes_run_side_by_side_and_their_crash_is_named(outbox, host, first_line):
    for key in ["crashes", *map(str, range(30))]:
        add(outbox, "work", key)

    host.run(first_line + JOBS, "--preload", processes=3, TOGETHER="3")

    assert (host.statuses(), host.failures()) == ({"SUCCEEDED": 31}, ["its process ended with exit status: 7"])


@each_library
@pytest.mark.parametrize("host", HOSTS, indirect=True)
def test_djangos_tasks_run(outbox, host, patch):
    for name in 2 * ["plain", "atomic", "plain"]:
        job_type = tailcar.JobType(f"task_app.{name}", Call, destination="default", max_attempts=2)
        job_type.enqueue(outbox.db, Call(["write(sql('select 1 from pg_sleep(0.05)'))"], {}))

    host.run(f"{PATCHES[patch]}\nfrom task_app import pipeline")

    assert (host.statuses(), host.failures(), outbox.value("select count(*) from effect")) == ({"SUCCEEDED": 6}, [], 6)
    assert "(task_app.awaited, task_app.timed) cannot use Django's ORM" in host.log()


@each_library
@pytest.mark.parametrize("host", ["worker", "worker with threads"], indirect=True)
def test_shutdown_sets_the_stop_signal(outbox, host, patch, tmp_path):
    job_id = add(outbox, "work", "watches")
    worker = host.start(PATCHES[patch] + JOBS, TOGETHER="1")
    until((tmp_path / f"began {job_id}").exists)

    worker.send_signal(signal.SIGTERM)

    assert (worker.wait(60), "told to stop" in outbox.job(job_id).last_error) == (0, True)


@pytest.mark.parametrize("patch", ["eventlet", "gevent, real threads"])
@pytest.mark.parametrize("host", ["worker with threads", "lambda with threads"], indirect=True)
def test_async_handler_beside_other_jobs_is_named_at_the_start(outbox, host, patch):
    add(outbox, "writes")
    host.start(PATCHES[patch] + JOBS + ASYNC)

    until(lambda: "its async handlers (awaits) cannot run concurrently with other jobs" in host.log())


@pytest.fixture
def sqs(tmp_path):
    """It speaks TLS, since it is the patch of `ssl` that breaks a boto3 which was imported earlier."""
    pem = tmp_path / "sqs.pem"
    make = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=sqs -addext subjectAltName=IP:127.0.0.1"
    subprocess.run([*make.split(), "-keyout", tmp_path / "key", "-out", pem], check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pem, tmp_path / "key")
    with ThreadingHTTPServer(("127.0.0.1", 0), Sqs) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        server.calls, server.status, server.answers = [], 200, threading.Event()
        server.answers.set()
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        endpoint = f"https://127.0.0.1:{server.server_port}"
        login = {"AWS_ACCESS_KEY_ID": "none", "AWS_SECRET_ACCESS_KEY": "none", "AWS_DEFAULT_REGION": "eu-north-1"}
        server.variables = login | {
            "TAILCAR_WAKE_URL": f"{endpoint}/1/wake",
            "AWS_ENDPOINT_URL_SQS": endpoint,
            "AWS_CA_BUNDLE": str(pem),
        }
        yield server
        server.shutdown()


# Waits for the call however slow the machine is.
PATIENT = "\ntailcar._enqueuing.wake.PATIENCE_S = 60\n"


@each_library
@pytest.mark.parametrize("lines", ["{}\nimport tailcar", "import tailcar\n{}"], ids=["patch first", "tailcar first"])
@pytest.mark.parametrize("variable", ["AWS_LAMBDA_RUNTIME_API", "ELSEWHERE"])
def test_writer_sends_its_wake_up(sqs, start, patch, lines, variable):
    code = f"{lines.format(PATCHES[patch])}{PATIENT}tailcar.wake()"

    writer = start(sys.executable, "-c", code, **sqs.variables, **{variable: "127.0.0.1:1"})

    assert (writer.wait(90), len(sqs.calls)) == (0, 1)


@each_library
@pytest.mark.parametrize("host", ["worker", "lambda"], indirect=True)
def test_handler_sends_its_wake_up(outbox, host, sqs, patch):
    add(outbox, "work", "wakes")
    in_lambda = {"AWS_LAMBDA_RUNTIME_API": "127.0.0.1:1"} if host.name == "lambda" else {}

    host.run(PATCHES[patch] + JOBS + PATIENT, **sqs.variables, **in_lambda)

    assert (host.statuses(), len(sqs.calls)) == ({"SUCCEEDED": 1}, 1)


@pytest.mark.parametrize(("variable", "is_imported"), [("AWS_LAMBDA_RUNTIME_API", True), ("ELSEWHERE", False)])
@pytest.mark.parametrize("first", [PATCHES["gevent"], PATCHES["eventlet"], NO_LIBRARY], ids=["gevent", "eventlet", "neither"])
def test_boto3_is_imported_early_only_in_lambda(sqs, start, first, variable, is_imported):
    code = f"{first}; import sys, tailcar; sys.exit(10 + ('boto3' in sys.modules))"

    assert start(sys.executable, "-c", code, **sqs.variables, **{variable: "127.0.0.1:1"}).wait(90) == 10 + is_imported


POOLS = {
    "gevent": "import gevent.pool; gevent.pool.Pool(2).map(write, 'a')",
    "eventlet": "import eventlet; list(eventlet.GreenPool(2).imap(write, 'a'))",
}


@each_library
@pytest.mark.parametrize("host", ["worker", "lambda"], indirect=True)
def test_atomic_task_cannot_write_through_a_pool_of_greenlets_and_a_plain_one_can(outbox, host, patch):
    types = [tailcar.JobType(f"task_app.{name}", Call, destination="default") for name in ("atomic", "plain")]
    ids = [job_type.enqueue(outbox.db, Call([POOLS[patch]], {})).id for job_type in types]

    host.run(f"{PATCHES[patch]}\nfrom task_app import *")

    assert [outbox.job(job_id).dead_reason for job_id in ids] == ["OUTSIDE_TRANSACTION", None]
    assert outbox.rows() == ["a"]
