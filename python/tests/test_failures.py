"""Each driver against `tests/failures.toml`, which says for all hosts and languages what a failure means."""

import socket
import sys
from contextlib import closing, suppress
from datetime import datetime, timedelta, timezone
from itertools import product
from pathlib import Path

import pytest
import sqlalchemy
import tailcar
from drivers import LIBPQ
from subject import WORK, Work, until
from tailcar._libpq import libpq
from worker_site import PRELOAD

if sys.version_info >= (3, 11):
    import tomllib
else:
    import tomli as tomllib

CASES = tomllib.loads((Path(__file__).parents[2] / "tests/failures.toml").read_text())
WAITS = {"transient": tailcar.Retry, "later": tailcar.Later, "busy": tailcar.Busy, "group_busy": tailcar.GroupBusy}
TERMINATE = CASES["loses_its_connection"]["sql"]


class Panic(BaseException):
    pass


class Misbehaviour:
    """Has a method for each case that is not data."""

    def __init__(self, url, driver, job, db):
        self.url, self.driver, self.job, self.db = url, driver, job, db

    def __call__(self, name):
        match CASES[name]:
            case {"sql": sql}:
                self.driver.execute(self.db, sql)
            case {"says": "transient", **case} if "after" not in case:
                raise ValueError("it failed")
            case {"says": "permanent", "word": word}:
                raise tailcar.Permanent(word)
            case {"says": kind, **case}:
                raise WAITS[kind](after=timedelta(seconds=case["after"]) if "after" in case else None)
            case _:
                getattr(self, name)()

    def fails_with_a_nul_in_a_long_text(self):
        raise ValueError("\0é" * 100_000)

    def panics(self):
        raise Panic

    def swallows_a_failed_statement(self):
        with suppress(Exception):
            self.driver.execute(self.db, "select 1 / 0")

    def snoozes_because_of_a_conflict(self):
        try:
            self.enqueues_a_conflicting_job()
        except tailcar.Conflict as conflict:
            raise tailcar.Later from conflict

    def enqueues_a_conflicting_job(self):
        for name in ("one", "two"):
            WORK.enqueue(self.db, Work(name), key="key")

    def enqueues_a_bad_payload(self):
        WORK.enqueue(self.db, Work("x" * 1_100_000))

    def publishes_a_conflicting_event(self):
        for body in ("one", "two"):
            tailcar.publish(self.db, "audit", body, id="id")

    def publishes_an_empty_event(self):
        tailcar.publish(self.db, "audit", "")

    def publishes_an_event_with_a_nul(self):
        tailcar.publish(self.db, "audit", "a\0")

    def rolls_back_writes_and_fails(self):
        self.driver.execute(self.db, "rollback")
        self.driver.write(self.job, self.db)
        self.driver.execute(self.db, "select 1 / 0")

    def uses_its_lost_connection(self):
        with suppress(Exception):
            self.driver.execute(self.db, TERMINATE)
        self.driver.execute(self.db, "select")

    def cannot_reach_another_database(self):
        with socket.socket() as unused:
            unused.bind(("127.0.0.1", 0))
            libpq().connect(self.url, port=unused.getsockname()[1])

    def cannot_reach_another_database_through_a_pool(self):
        sqlalchemy.create_engine(f"postgresql+{LIBPQ}://", creator=self.cannot_reach_another_database).connect()

    def is_refused_by_another_database(self):
        libpq().connect(self.url, user="nobody")

    def loses_another_database(self):
        with closing(libpq().connect(self.url)) as other:
            other.cursor().execute(TERMINATE)


def misbehaving(url, driver, kind):
    """A job's payload names its case, with a star if the error is to be wrapped."""
    pipeline = driver.pipeline()

    @getattr(pipeline, kind)(WORK)
    def handle(job, db=None):
        if db is not None:
            driver.write(job, db)
        try:
            Misbehaviour(url, driver, job, db)(job.payload.name.rstrip("*"))
        except BaseException as error:
            if job.payload.name.endswith("*"):
                raise RuntimeError("wrapped") from error
            raise

    return pipeline


def try_each_case(outbox, kind, subtests, deliver):
    for name, star in product((name for name, case in CASES.items() if kind == "transaction" or case.get("external")), ("", "*")):
        with subtests.test(name + star):
            case = CASES[name]
            assert "sql" in case or "says" in case or hasattr(Misbehaviour, name)
            outbox.db.execute("delete from tailcar_outbox.job; delete from tailcar_outbox.lane")
            before = outbox.value("select now()")
            job_type = tailcar.JobType("work", Work, max_attempts=case.get("max_attempts", 8))
            job_id = job_type.enqueue(outbox.db, Work(name + star), key=name + star).id

            deliver(job_id)

            job, state = outbox.job(job_id), WORK.state(outbox.db, name + star)
            assert (state, job.attempt_count, job.effects) == (case["state"], case["attempts"], 0), job.last_error
            assert outbox.value("select count(paused_until) > 0 from tailcar_outbox.lane") == case.get("paused", False)
            if state == "dead":
                assert job.dead_reason == case["reason"]
            else:
                assert case["wait"][0] <= (job.next_attempt_at - before).total_seconds()
                assert job.wait <= case["wait"][1]
                assert "cause" not in case or job.last_ending == case["cause"]


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["transaction", "external"])
def test_each_failure_means_what_the_file_says(outbox, driver, kind, subtests):
    pipeline = misbehaving(outbox.url, driver, kind)

    try_each_case(outbox, kind, subtests, lambda job_id: (outbox.send(job_id), outbox.deliver(pipeline, job_id)))


@pytest.mark.parametrize(
    "invalid",
    [
        *({"key": key} for key in ("", "\0", "\ud800", 1)),
        *({"group": group} for group in ("", "\0", "\ud800", 1, "g" * 300)),
        {"run_at": datetime(2030, 1, 1, tzinfo=timezone.utc).replace(tzinfo=None)},
        {"size": -1},
        {"dead_parts": "count"},
        {"dead_parts": "skip"},
    ],
)
def test_follow_up_job_that_the_library_refuses_kills_its_handler_s_job_as_the_database_would(outbox, invalid):
    pipeline = tailcar.Pipeline()
    pipeline.external(WORK)(lambda _: WORK.job(Work("next"), **invalid))
    job_id = WORK.enqueue(outbox.db, Work("first")).id

    outbox.send(job_id)
    outbox.deliver(pipeline, job_id)

    assert (outbox.job(job_id).dead_reason, outbox.job(job_id).attempt_count) == ("BAD_PAYLOAD", 1)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "kind", "threads"), [("sqlalchemy", "transaction", 1), ("django", "external", 1), ("django", "external", 4)]
)
def test_each_failure_means_the_same_in_a_worker(outbox, start, tmp_path, name, kind, threads, subtests):
    pipeline = f"test_failures.misbehaving({outbox.url!r}, subject.DRIVERS[{name!r}], {kind!r})"
    (tmp_path / "jobs.py").write_text(f"import subject, test_failures\npipeline = {pipeline}")

    start("tailcar", "worker", "jobs", "--processes=1", f"--threads={threads}", *PRELOAD, cwd=tmp_path)

    try_each_case(outbox, kind, subtests, lambda job_id: until(lambda: outbox.job(job_id).status in ("RETRY", "DEAD")))
