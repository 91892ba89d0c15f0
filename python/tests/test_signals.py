"""Sleeps and signals, in each host and in the test fixture. django_result_cases.py has those of tasks."""

import asyncio
import time
from contextlib import closing
from dataclasses import dataclass
from datetime import timedelta

import psycopg
import pytest
import sqlalchemy
import tailcar
from hosts import FINISHED
from subject import WORK, Work, until
from tailcar import Continue, Signal
from test_enqueuing import each_way, url_for


@dataclass
class Decision:
    by: str


APPROVAL, DAY = Signal("approval", Decision), timedelta(days=1)
ORDER = tailcar.JobType("work", Work, checkpoint=str, result=str)

# A job's name is the seconds for which it waits. The job with the key "during" gets its signal while its first step runs.
SOURCE = """
import datetime, os, psycopg, tailcar
from drivers import Work

pipeline, approval = tailcar.Pipeline(), tailcar.Signal("approval", str)
order = tailcar.JobType("work", Work, checkpoint=str, result=str)

@getattr(pipeline, os.environ.get("KIND", "transaction"))(order)
def fulfil(job, db=None):
    if job.checkpoint:
        return "timed out" if job.has_timed_out(approval) else job.signal(approval)
    if job.key == "during":
        with tailcar.outside_transaction(), psycopg.connect(os.environ["DATABASE_URL"]) as sender:
            assert order.signal(sender, job.key, approval, job.key) == "sent"
    return tailcar.Continue("asked", wait_for=approval, timeout=datetime.timedelta(seconds=float(job.payload.name)))
"""
ANSWER = Signal("approval", str)


def states(outbox, keys):
    return {ORDER.state(outbox.db, key) for key in keys}


@pytest.mark.parametrize("host", ["worker", "lambda"], indirect=True)
def test_job_sees_a_signal_if_and_only_if_it_was_sent_in_time(outbox, host):
    racing = [f"racing {number}" for number in range(20)]
    waits = dict.fromkeys(("early", "during", "waiting"), 86_400) | dict.fromkeys(("late", "slow", "rolled back"), 0.1)
    tailcar.enqueue_all(outbox.db, [ORDER.job(Work(str(seconds)), key=key) for key, seconds in waits.items()])

    def send(key, db=outbox.db):
        return ORDER.signal(db, key, ANSWER, key)

    # These two senders' transactions stay open beyond their jobs' timeouts.
    with psycopg.connect(outbox.url) as slow, closing(psycopg.connect(outbox.url)) as failing:
        told = {"early": send("early"), "during": "sent", "slow": send("slow", slow)}
        assert send("rolled back", failing) == "sent"
        host.start(SOURCE, STAYS="1")
        until(lambda: states(outbox, ["late"]) == {"succeeded"} and states(outbox, ["waiting"]) == {"waiting"})
        told |= {key: send(key) for key in ("late", "waiting")}
        tailcar.enqueue_all(outbox.db, [ORDER.job(Work("0.3"), key=key) for key in racing])
        for key in racing:
            time.sleep(0.05)
            told[key] = send(key)
        assert states(outbox, ["slow", "rolled back"]) <= {"waiting", "queued"}
    until(lambda: outbox.value(FINISHED))

    assert [told[key] for key in ("early", "waiting", "slow", "late")] == ["sent", "sent", "sent", "too_late"]
    seen = {key: ORDER.status(outbox.db, key).result for key in [*waits, *racing]}
    assert seen == {key: key if told.get(key) == "sent" else "timed out" for key in seen}


@pytest.mark.slow
@pytest.mark.parametrize("host", ["worker with threads", "lambda with threads"], indirect=True)
def test_job_in_a_thread_gets_its_signal_or_timeout_and_one_with_an_unreadable_signal_waits(outbox, host):
    for key, seconds in {"during": "86400", "late": "0.1", "other type": "86400"}.items():
        ORDER.enqueue(outbox.db, Work(seconds), key=key)
    ORDER.signal(outbox.db, "other type", Signal("approval", int), 17)

    host.start(SOURCE, KIND="external", STAYS="1")

    until(lambda: states(outbox, ["during", "late"]) == {"succeeded"} and ORDER.status(outbox.db, "other type").error)
    assert [ORDER.status(outbox.db, key).result for key in ("during", "late")] == ["during", "timed out"]
    assert "the value of the signal 'approval' does not match str" in ORDER.status(outbox.db, "other type").error
    assert outbox.value("select unrunnable_since is not null from tailcar_outbox.outbox")


def kit_of(tailcar_jobs, outbox, first_step):
    """The first step returns `first_step`, and the second says what it has seen. Each writes a row."""
    pipeline = tailcar.Pipeline()

    @pipeline.transaction(ORDER)
    def fulfil(job, db):
        db.execute("insert into effect (job_id) values (%s)", [f"step {job.step}, attempt {job.attempt}"])
        return f"{job.signal(APPROVAL)} {job.has_timed_out(APPROVAL)}" if job.step else first_step

    pipeline.transaction(tailcar.JobType("approve", Work))(lambda job, db: ORDER.signal(db, "a", APPROVAL, Decision("job")))
    return tailcar_jobs(pipeline, outbox.url)


@pytest.fixture
def jobs(tailcar_jobs, outbox):
    return kit_of(tailcar_jobs, outbox, Continue("asked", wait_for=APPROVAL, timeout=DAY))


def test_kit_stops_at_a_wait_and_goes_on_at_its_signal_also_with_crashes(outbox, jobs):
    waiting = jobs.crash_and_retry(ORDER, Work())
    assert (waiting.state, outbox.job(waiting.id).status, jobs.run_retries()) == ("waiting", "SLEEPING", [])

    assert (jobs.signal(waiting.id, APPROVAL.with_suffix("bob"), Decision("bob")), jobs.run_queued()) == ("sent", [])
    assert jobs.signal(waiting.id, APPROVAL, Decision("ada")) == "sent"

    assert [each.result for each in jobs.run_queued(crashes=True)] == ["Decision(by='ada') False"]
    assert outbox.rows() == ["step 0, attempt 2", "step 1, attempt 2"]


def test_kit_asks_for_the_id_if_it_is_given_an_outcome(outbox, jobs):
    for outcome in (jobs.run(ORDER, Work()), ORDER.enqueue(outbox.db, Work())):
        with pytest.raises(TypeError, match=f"got {type(outcome).__name__}: pass its attribute `id`"):
            jobs.time_out(outcome)
        with pytest.raises(TypeError, match="pass its attribute `id`"):
            jobs.signal(outcome, APPROVAL, Decision("ada"))


@pytest.mark.parametrize("key", ["order:17", "f" * 32], ids=["plain", "like an id"])
def test_kit_asks_for_the_id_if_it_is_given_a_key(jobs, key):
    assert jobs.run(ORDER, Work(), key=key).state == "waiting"

    with pytest.raises(tailcar.Error, match=f"no job has the id '{key}': .* not a key"):
        jobs.time_out(key)


def test_kit_wakes_a_job_that_a_later_job_signals(outbox, jobs):
    ORDER.enqueue(outbox.db, Work(), key="a")
    tailcar.JobType("approve", Work).enqueue(outbox.db, Work())

    assert [each.result for each in jobs.run_queued()] == ["Decision(by='job') False", None]


@pytest.mark.parametrize(
    ("wait", "seen"),
    [
        ({"wait_for": APPROVAL, "timeout": DAY}, "None True"),
        ({"wait_for": APPROVAL, "sleep": DAY}, "None False"),
        ({"sleep": DAY}, "None False"),
    ],
    ids=["timeout", "sleep or wake", "sleep"],
)
def test_wait_lasts_for_its_time_and_only_a_timeout_closes_the_signal(tailcar_jobs, outbox, wait, seen):
    async def run():
        async with kit_of(tailcar_jobs, outbox, Continue("asked", **wait)) as jobs:
            waiting = await jobs.run(ORDER, Work(), group="acme")
            assert 86_300 < outbox.job(waiting.id).wait <= 86_400
            await jobs.time_out(waiting.id)
            assert [each.result for each in await jobs.run_queued()] == [seen]
            assert await jobs.signal(waiting.id, APPROVAL, Decision("ada")) == "too_late"
            with pytest.raises(tailcar.Error, match="neither sleeps nor waits"):
                await jobs.time_out(waiting.id)

    asyncio.run(run())


def test_wait_whose_deadline_has_passed_times_out_at_once(tailcar_jobs, outbox):
    jobs = kit_of(tailcar_jobs, outbox, Continue("asked", wait_for=APPROVAL, timeout=-DAY))

    assert jobs.run(ORDER, Work()).result == "None True"


def test_wait_that_cannot_be_stored_kills_its_job_and_undoes_its_rows(tailcar_jobs, outbox):
    for wait in (
        {"wait_for": APPROVAL},
        {"wait_for": APPROVAL, "sleep": DAY, "timeout": DAY},
        {"wait_for": APPROVAL, "timeout": timedelta.max},
        {"wait_for": "approval", "timeout": DAY},
        {"timeout": DAY},
        {"sleep": 60},
    ):
        outcome = kit_of(tailcar_jobs, outbox, Continue("asked", **wait)).run(ORDER, Work())

        assert (outcome.state, outcome.error.reason, outbox.rows()) == ("dead", "BAD_CHECKPOINT", [])
        assert "either `timeout` or `sleep`" in str(outcome.error)


@each_way
def test_sender_learns_each_outcome_and_its_transaction_goes_on(outbox, transaction):
    with transaction(outbox.url) as call:
        call(ORDER.enqueue, Work(), key="a")
        outcomes = [call(ORDER.signal, key, APPROVAL, Decision(by)) for key, by in ("aa", "aa", "ab", "ba")]
        for value, words in (("ada", "cannot be stored as Decision"), (Decision("x" * 70_000), "exceeds 64 KiB")):
            with pytest.raises(tailcar.PayloadError, match=f"signal 'approval'.* {words}"):
                call(ORDER.signal, "a", APPROVAL, value)
        assert outbox.value("select count(*) from tailcar_outbox.job_signal") == 0

    assert outcomes == ["sent", "known", "too_late", "unknown"]
    assert outbox.value("select value from tailcar_outbox.job_signal") == {"by": "a"}


def test_signal_past_the_limit_is_refused(outbox):
    ORDER.enqueue(outbox.db, Work(), key="a")

    with pytest.raises(psycopg.Error, match="has 100 signals already"):
        for number in range(101):
            ORDER.signal(outbox.db, "a", ANSWER.with_suffix(number), "yes")


def test_suffix_follows_a_colon_as_in_rust_and_a_name_that_cannot_be_stored_is_refused():
    assert (APPROVAL.with_suffix(2).name, APPROVAL.name) == ("approval:2", "approval")
    for suffix in ("\0", "x" * 400):
        with pytest.raises(ValueError, match="1 to 400 characters"):
            APPROVAL.with_suffix(suffix)


@pytest.mark.parametrize("is_raw", [False, True], ids=["call", "raw SQL"])
def test_handler_cannot_signal_outside_its_transaction(outbox, is_raw):
    pipeline, engine = tailcar.Pipeline(), sqlalchemy.create_engine(url_for("psycopg", outbox.url))
    raw = sqlalchemy.text("select tailcar_outbox.tailcar_signal('work', 'a', 'approval', '1')")

    @pipeline.transaction(WORK)
    def approve(job, db):
        with engine.begin() as other:
            other.execute(raw) if is_raw else ORDER.signal(other, "a", APPROVAL, Decision("ada"))

    job = outbox.run(pipeline, "a")
    engine.dispose()

    assert (job.dead_reason, outbox.value("select count(*) from tailcar_outbox.job_signal")) == ("OUTSIDE_TRANSACTION", 0)
