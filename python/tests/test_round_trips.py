"""How often a worker's process waits for the database during a job that inserts one row, and what may share a round trip."""

from itertools import pairwise

import pooler
import pytest
import tailcar
from drivers import LIBPQ
from hosts import Host
from subject import DRIVERS, WORK, Work
from task_hosts import Call

# A busy machine would otherwise add health checks.
NEVER_STALE = "import tailcar._libpq; tailcar._libpq.FRESH_SECONDS = 600\n"
HANDLER = """
from drivers import WORK, load
driver = load({!r})
pipeline = driver.pipeline()
pipeline.transaction(WORK)(driver.write)
"""
KEPT = '{"CONN_MAX_AGE": 600}'
TASKS = "from task_app import *\n"
UNHEARD = "signals.task_finished.disconnect(receive)\n"
LOGGED = "import logging; log = logging.getLogger(FRAMEWORK); log.setLevel('INFO'); log.addHandler(logging.StreamHandler())"


@pytest.fixture
def host(outbox, start, tmp_path):
    return Host("worker", outbox, start, tmp_path)


def round_trips(host, outbox, source, **variables):
    """Returns the number of round trips from each job's insert to the next one in the same session."""
    with pooler.in_front_of(outbox.url, sessions := []) as url:
        worker = host.run(NEVER_STALE + source, DATABASE_URL=url, **variables)
        worker.terminate()
        worker.wait(60)
    inserts = ([at for at, sent in enumerate(trips) if b"into effect" in sent.lower().replace(b'"', b"")] for trips in sessions)
    return [later - earlier for places in inserts for earlier, later in pairwise(places)]


def add_tasks(outbox, name):
    for _ in range(3):
        tailcar.JobType(f"task_app.{name}", Call, destination="default").enqueue(outbox.db, Call(["write('row')"], {}))


# Django's session is reset again after its callbacks. SQLAlchemy's `Session` has a savepoint.
@pytest.mark.skipif(LIBPQ != "psycopg", reason="psycopg2 sends `begin` and `commit` by itself")
@pytest.mark.parametrize(("name", "expected"), [("psycopg", 3), ("sqlalchemy", 5), ("django", 4)])
def test_transaction_begins_with_its_guard_and_commits_with_its_completion(host, outbox, name, expected):
    for _ in range(3):
        WORK.enqueue(outbox.db, Work())
    kept = "from django.db import connection; connection.settings_dict['CONN_MAX_AGE'] = 600" if name == "django" else ""

    assert round_trips(host, outbox, HANDLER.format(name) + kept) == 2 * [expected]


@pytest.mark.parametrize(
    ("name", "source", "expected"),
    [
        ("plain", "", 2),
        ("atomic", UNHEARD, 4),
        # Each signal that somebody receives has a savepoint.
        ("atomic", "", 6),
    ],
)
def test_django_task_pays_for_no_login_health_check_or_needless_savepoint(host, outbox, name, source, expected):
    add_tasks(outbox, name)

    assert round_trips(host, outbox, TASKS + source, DATABASE=KEPT) == 2 * [expected]


def test_django_tests_a_session_that_has_been_idle(host, outbox):
    add_tasks(outbox, "plain")

    assert round_trips(host, outbox, f"{TASKS}tailcar._libpq.FRESH_SECONDS = 0", DATABASE=KEPT) == [3, 3]


@pytest.mark.parametrize("source", ["", LOGGED], ids=["quiet", "logged"])
def test_task_without_receivers_is_logged_if_the_service_asks(host, outbox, source):
    add_tasks(outbox, "plain")

    host.run(TASKS + UNHEARD + source)

    assert [host.log().count(f"state={state}") for state in ("RUNNING", "SUCCE")] == 2 * [3 if source else 0]


def test_commit_that_fails_is_retried_and_is_not_blamed_on_the_handler(outbox, driver):
    pipeline = driver.pipeline()
    pipeline.transaction(WORK)(driver.write)
    # The completion defers a check, so that the commit itself fails, as it may at the level serializable.
    outbox.db.execute("""create function refuse() returns trigger language plpgsql as $$
                         begin raise exception 'at the commit' using errcode = 'serialization_failure'; end $$;
                         create function defer() returns trigger language plpgsql as $$
                         begin set constraints all deferred; insert into tenant.effect (job_id) values (''); return null; end $$;
                         create constraint trigger refuse after insert on tenant.effect deferrable
                             for each row execute function refuse();
                         create trigger defer after insert on tailcar_outbox.job_success execute function defer()""")

    job = outbox.run(pipeline)

    assert (job.status, job.attempt_count, job.effects, "at the commit" in job.last_error) == ("RETRY", 0, 0, True)


def test_reset_that_fails_after_the_commit_leaves_the_job_done_and_replaces_the_session(outbox, caplog):
    pipeline, sessions = tailcar.Pipeline(), set()

    @pipeline.transaction(WORK)
    def handle(job, db):
        DRIVERS["psycopg"].write(job, db)
        sessions.add(db.info.backend_pid)

    outbox.db.execute("""create or replace function tailcar_outbox.tailcar_reset_session(kept json) returns void
                         language plpgsql as $$ begin raise exception 'no reset'; end $$""")

    jobs = [outbox.run(pipeline) for _ in range(2)]

    assert ([(job.status, job.effects) for job in jobs], len(sessions), caplog.text) == (2 * [("SUCCEEDED", 1)], 2, "")
