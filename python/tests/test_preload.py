"""What only `tailcar worker --preload` has to get right. test_worker.py has the cases that every worker shares."""

import psutil
import pytest
from subject import has_ended, until
from worker_site import PRELOAD, Site

pytestmark = pytest.mark.slow
CONNECTS = """
import asyncio, django, sqlalchemy.orm
from asgiref.sync import sync_to_async
from dj_database_url import config
from django.conf import settings
from django.db import connections
from tailcar.django import Django

pooled = {name: config() | {"OPTIONS": {"pool": {"min_size": 2}}} for name in ("default", "pooled")}
settings.configure(DATABASES=pooled | {"kept": config(conn_max_age=None)})
django.setup()
engine = sqlalchemy.create_engine(os.environ["DATABASE_URL"].replace("postgres:", "postgresql+psycopg:", 1))
session, held = sqlalchemy.orm.Session(engine), engine.connect()
ASK = "select pg_backend_pid()"

def of_django(alias):
    return connections[alias].cursor().execute(ASK).fetchone()[0]

def sessions():
    with engine.connect() as returned:
        found = {each.scalar(sqlalchemy.text(ASK)) for each in (session, held, returned)}
    return found | {*map(of_django, connections), asyncio.run(sync_to_async(of_django)("kept"))}

at_import = sessions()
pipeline = tailcar.Pipeline(Django())

@pipeline.external(WRITES)
def check(job):
    assert len(sessions() - at_import) == 7
"""
LEAVES = """
import psycopg, threading
threading.Thread(target=threading.Event().wait, name="poller", daemon=True).start()
own = psycopg.connect(os.environ["DATABASE_URL"])
import ctypes
libc, native = ctypes.CDLL(None), ctypes.c_ulong()
libc.pthread_create(ctypes.byref(native), None, libc.pause, None)
libc.pthread_setname_np(native, b"native")
"""
HARMLESS = """
import http.client, redis, sentry_sdk, socket
from opentelemetry.sdk.trace.export import BatchSpanProcessor, ConsoleSpanExporter
spans = BatchSpanProcessor(ConsoleSpanExporter())
sentry_sdk.init("http://key@127.0.0.1:1/1", default_integrations=False, shutdown_timeout=0)
sentry_sdk.capture_message("imported"), sentry_sdk.flush()
server = socket.create_server(("127.0.0.1", 0))
web = http.client.HTTPConnection(*server.getsockname())
web.connect()
cache = redis.ConnectionPool(host="127.0.0.1", port=server.getsockname()[1], redis_connect_func=lambda _: None)
cache.release(cache.get_connection())
"""
ENDLESS_THREAD = "import threading; threading.Thread(target=threading.Event().wait).start()"
KEEPS_FILES = """
import random, tempfile, unruly
unruly.kept = tempfile.NamedTemporaryFile(dir="."), tempfile.TemporaryDirectory(dir=".")
note("imports")
print("imported", end=" ")
"""
HAS_HELPER = """
import multiprocessing, unruly
forking = multiprocessing.get_context("fork")
unruly.notes = forking.Queue()
forking.Process(target=lambda: [note(name) for name in iter(unruly.notes.get, None)], daemon=True).start()
unruly.notes.put("imported")
"""
MANY_FILES = """
import resource
resource.setrlimit(resource.RLIMIT_NOFILE, (2048, 2048))
files = [os.open(os.devnull, os.O_RDONLY) for _ in range(1024)]
"""


@pytest.fixture
def site(outbox, start, tmp_path):
    return Site(outbox, start, tmp_path, ["--preload"])


def test_new_process_imports_nothing_draws_its_own_numbers_and_keeps_the_files_of_the_import(site):
    source = "import random; os.stat(kept[0].name); os.stat(kept[1].name); Path(f'drew {random.random()}').mkdir()"
    worker = site.start("--max-jobs=1", module=KEEPS_FILES)

    assert [site.succeeded(site.add(source)) for _ in range(3)] == [(1, 1)] * 3

    worker.terminate()
    # The command imports it once more, for its description.
    assert (worker.wait(60), len(site.noted("imports")), site.log().count("imported")) == (0, 2, 2)
    assert list(site.folder.glob("tmp*")) == [] and "the service left behind" not in site.log()


def test_connections_and_pools_of_django_and_sqlalchemy_are_not_inherited(site):
    site.start(module=CONNECTS)

    assert site.succeeded(site.add()) == (1, 0)
    assert "the service left behind" not in site.log()


def test_threads_and_other_connections_of_the_import_get_one_warning_each(site, outbox):
    site.start(module=LEAVES, processes=2)

    assert site.succeeded(site.add()) == (1, 1)
    assert [site.log().count(words) for words in ("fork: native, poller.", f"share: 127.0.0.1:{outbox.db.info.port}.")] == [1, 1]


def test_threads_and_connections_that_do_no_harm_get_no_warning(site):
    site.start(module=HARMLESS)

    assert site.succeeded(site.add()) == (1, 1)
    assert "the service left behind" not in site.log()


def test_process_and_queue_of_multiprocessing_that_the_import_has_made_serve_each_process(site):
    site.start("--max-jobs=1", module=HAS_HELPER)

    for count in (1, 2):
        site.succeeded(site.add("notes.put('sent')"))
        site.noted("sent", count)

    assert "Traceback" not in site.log()


def test_import_may_keep_more_files_open_than_select_can_watch(site):
    site.start(module=MANY_FILES)

    assert site.succeeded(site.add()) == (1, 1)


def test_thread_that_is_no_daemon_holds_up_neither_start_nor_stop(site):
    worker = site.start(module=ENDLESS_THREAD)

    assert site.succeeded(site.add()) == (1, 1)
    worker.terminate()
    assert worker.wait(60) == 0


def test_import_that_fails_after_it_has_started_a_thread_ends_the_worker(site):
    assert site.start(module=f"{ENDLESS_THREAD}; 1 / 0").wait(60) == 2 and "ZeroDivisionError" in site.log()


def test_memory_limit_counts_only_the_pages_that_a_process_does_not_share(site):
    site.start("--max-megabytes=60", module="import unruly; unruly.large = bytearray(b'x') * (80 << 20)")

    for source in ("large.count(0)", "large.reverse()", ""):
        site.succeeded(site.add(f"note('ran'); {source}"))

    reads, writes, last = site.noted("ran")
    assert reads == writes != last


def test_fork_server_that_dies_is_replaced_and_its_processes_go_on_until_they_or_the_worker_end(site):
    finishes, crashes = site.add("wait_at('first')"), site.add("wait_at('second'); os._exit(1)")
    worker = site.start(processes=2)
    [survivor], [_], [server] = site.family("first"), site.family("second"), worker.children()

    server.kill()

    until(lambda: set(worker.children()) - {server})
    (site.folder / "second").unlink()
    assert site.succeeded(crashes) == (2, 1)
    (site.folder / "first").unlink()
    assert site.succeeded(finishes) == (1, 1) and not has_ended(survivor)
    family = [survivor, *worker.children(recursive=True)]
    worker.kill()
    until(lambda: all(map(has_ended, family)))


@pytest.mark.skipif(not PRELOAD, reason="needs PRELOAD, which `make chaos` sets")
def test_worker_replaces_a_fork_server_that_hangs(site):
    job_id = site.add("wait_at('gate'); os._exit(1)")
    site.start()
    server = psutil.Process(site.noted("gate")[0]).parent()

    server.suspend()
    (site.folder / "gate").unlink()

    assert site.succeeded(job_id) == (2, 1) and has_ended(server)
