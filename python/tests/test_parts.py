"""Parents and their parts, through the library's calls and the test kit. Many of these cases have gone wrong in other queues."""

import asyncio
import os
import subprocess
from datetime import datetime, timedelta, timezone

import psycopg
import pytest
import sqlalchemy
import tailcar
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from subject import Work
from tailcar import Parts

PARENT = tailcar.JobType("parent", Work, result=Parts)
PART = tailcar.JobType("part", Work, checkpoint=int)


class Service:
    """A part's name says what it does. Each handler writes a row with its job's name."""

    def __init__(self, tailcar_jobs, outbox):
        self.is_fixed, self._outbox, pipeline = False, outbox, tailcar.Pipeline()
        pipeline.transaction(PARENT)(self._parent)
        pipeline.transaction(PART)(self._part)
        self.kit = tailcar_jobs(pipeline, outbox.url)

    def _parent(self, job, db):
        db.execute("insert into effect (job_id) values (%s)", [job.payload.name])
        return job.parts

    def _part(self, job, db):
        db.execute("insert into effect (job_id) values (%s)", [name := job.payload.name])
        if name == "bad" and not self.is_fixed:
            raise tailcar.Permanent("BAD_ROW")
        if name == "snoozes" and not job.deferrals:
            raise tailcar.Later(after=timedelta(days=1))
        if name == "adds":
            tailcar.add_parts(db, job.parent_id, parts("added"))
        return tailcar.Continue(1) if name == "steps" and not job.step else None

    def start(self, *names, **options):
        return PARENT.enqueue(self._outbox.db, Work("parent"), key="p", parts=parts(*names), **options)

    def status(self):
        return PARENT.status(self._outbox.db, "p")

    def operate(self, action, key):
        job_id = PART.status(self._outbox.db, key).id
        command = ["tailcar", action, job_id, "--why=test", "--yes"]
        subprocess.run(command, env=os.environ | {"DATABASE_URL": self._outbox.url}, check=True)


def parts(*names):
    return [PART.job(Work(name), key=name, size=10) for name in names]


@pytest.fixture
def service(tailcar_jobs, outbox):
    return Service(tailcar_jobs, outbox)


def test_parent_runs_after_steps_added_parts_and_inner_parents(outbox, service):
    inner = PARENT.job(Work("inner"), parts=parts("steps", "adds"))

    outcome = service.kit.run(PARENT, Work("outer"), parts=[inner, *parts("a")])

    assert (outcome.state, outcome.result) == ("succeeded", Parts(total=2, succeeded=2, dead=0, cancelled=0))
    rows = outbox.rows()
    assert sorted(rows) == ["a", "added", "adds", "inner", "outer", "steps", "steps"]
    assert (rows[-1], {"added", "steps"} & set(rows[rows.index("inner") :])) == ("outer", set())


def test_parent_without_parts_runs(service):
    assert service.kit.run(PARENT, Work(), parts=[]).result == Parts(0, 0, 0, 0)


def test_progress_counts_only_committed_parts_and_a_death_shows_at_once(service):
    service.start("bad", "a", "snoozes")
    assert (service.status().state, service.status().progress) == ("waiting", (0, 30))

    service.kit.run_queued()

    assert (service.status().state, service.status().progress, service.status().parts) == ("waiting", (10, 30), Parts(3, 1, 1, 0))


def test_dead_part_holds_its_parent_until_a_redrive_has_done_its_work(outbox, service):
    outcome = service.kit.run(PARENT, Work("parent"), parts=parts("bad", "a"))
    assert (outcome.state, outcome.error.reason) == ("waiting", "BAD_ROW")

    service.is_fixed = True

    assert [each.result for each in service.kit.redrive()] == [None, Parts(2, 2, 0, 0)]
    assert outbox.rows() == ["a", "bad", "parent"]


def test_counted_dead_part_cannot_be_redriven_behind_its_parents_back(outbox, service):
    assert service.kit.run(PARENT, Work("parent"), parts=parts("bad", "a"), dead_parts="count").result == Parts(2, 1, 1, 0)

    service.is_fixed = True

    assert (service.kit.redrive(), outbox.rows()) == ([], ["a", "parent"])


def test_part_that_an_operator_cancels_has_ended(service):
    service.start("a", "b")

    service.operate("cancel", "a")

    assert service.kit.run_queued()[-1].result == Parts(2, 1, 0, 1)


@pytest.mark.parametrize(("action", "rows"), [("copy", 2), ("delete", 1)])
def test_finished_part_counts_once_if_it_is_copied_or_deleted(outbox, service, action, rows):
    service.start("a", "snoozes")
    service.kit.run_queued()

    service.operate(action, "a")
    service.kit.run_queued()
    assert service.status().state == "waiting"
    service.kit.run_retries()

    assert (service.status().result, outbox.rows().count("a"), outbox.rows().count("parent")) == (Parts(2, 2, 0, 0), rows, 1)


def test_cancelled_parent_takes_its_parts_along_and_back(outbox, service):
    service.start("a", "b")

    assert (PARENT.cancel(outbox.db, "p"), service.kit.run_queued(), PART.state(outbox.db, "a")) == ("cancelled", [], "cancelled")

    PARENT.reschedule(outbox.db, "p", datetime.now(timezone.utc))
    assert service.kit.run_queued()[-1].result == Parts(2, 2, 0, 0)


def test_parent_still_runs_if_only_its_parts_are_cancelled(outbox, service):
    service.start("a", "bad", "snoozes")
    service.kit.run_queued()

    assert PARENT.cancel_parts(outbox.db, "p") == 2

    assert ([each.result for each in service.kit.run_queued()], PARENT.cancel_parts(outbox.db, "p")) == ([Parts(3, 1, 0, 2)], None)


def test_repeat_of_a_parent_writes_no_parts_and_conflicts_if_it_has_others(service):
    first = service.start("a", "b")

    with pytest.raises(tailcar.Conflict, match="exists with other parts"):
        service.start("a", "c")

    repeats = [service.start("b", "a"), service.start("c", ignore_conflict=True)]
    assert (repeats, service.status().parts.total) == (2 * [tailcar.Enqueued(first.id, is_new=False)], 2)


def test_key_covers_more_parts_than_fit_into_one_statement(outbox, service, monkeypatch):
    monkeypatch.setattr("tailcar._enqueuing.request.SLICE_JOBS_MAX", 2)

    with outbox.db.transaction():
        service.start(*"abcde")
        assert not service.start(*"edcba").is_new
        with pytest.raises(tailcar.Conflict, match="other parts"):
            service.start(*"abcdf")


@pytest.mark.parametrize(("inner", "state"), [({}, "succeeded"), ({"dead_parts": "hold"}, "waiting")])
def test_nested_parent_counts_dead_parts_like_its_own_parent_unless_it_says_hold(service, inner, state):
    nested = PARENT.job(Work("inner"), parts=parts("bad"), **inner)

    assert service.kit.run(PARENT, Work("outer"), parts=[nested], dead_parts="count").state == state


def test_part_of_size_zero_adds_nothing_to_the_progress(outbox, service):
    PARENT.enqueue(outbox.db, Work(), key="p", parts=[PART.job(Work(), size=0), *parts("bad")])

    service.kit.run_queued()

    assert (service.status().progress, service.status().parts) == ((0, 10), Parts(2, 1, 1, 0))


def test_pages_list_each_part_once_with_its_state_error_and_result(outbox, service):
    inner = PARENT.job(Work(), key="inner", parts=parts("nested"))
    PARENT.enqueue(outbox.db, Work(), key="p", parts=[inner, *parts("a", "bad", "snoozes")])
    service.kit.run_queued()

    first = PARENT.list_parts(outbox.db, "p", page_size=3)
    second = PARENT.list_parts(outbox.db, "p", after=first[-1].id, page_size=3)

    assert (len(first), len(second), PARENT.list_parts(outbox.db, "p", after=second[-1].id)) == (3, 1, [])
    assert {each.key: (each.job_type, each.state, each.dead_reason, each.result) for each in first + second} == {
        "inner": ("parent", "succeeded", None, {"total": 1, "succeeded": 1, "dead": 0, "cancelled": 0}),
        "a": ("part", "succeeded", None, None),
        "bad": ("part", "dead", "BAD_ROW", None),
        "snoozes": ("part", "retrying", None, None),
    }
    assert "in _part" in next(each.error for each in first + second if each.key == "bad")
    assert PARENT.list_parts(outbox.db, "unknown") == []
    with pytest.raises(ValueError, match="not its key"):
        PARENT.list_parts(outbox.db, "p", after="inner")


def test_key_of_an_ordinary_job_conflicts_with_a_parent(outbox, service):
    PARENT.enqueue(outbox.db, Work("parent"), key="p")

    with pytest.raises(tailcar.Conflict, match="exists with other parts, or with none"):
        service.start("a")


def test_part_whose_key_is_taken_is_refused_with_its_parent_unless_it_may_be_left_out(outbox, service):
    PART.enqueue(outbox.db, Work("a"), key="a")

    with pytest.raises(tailcar.InvalidParts, match='the part "part" with the key "a"'):
        service.start("b", "a")
    assert (service.status(), PART.state(outbox.db, "b")) == (None, None)

    PARENT.enqueue(outbox.db, Work(), key="p", parts=[PART.job(Work("a"), key="a", ignore_conflict=True)])
    assert service.status().parts.total == 0


def test_parts_are_refused_for_a_parent_that_is_unknown_released_or_too_deep(outbox, service):
    released = service.kit.run(PARENT, Work(), parts=[]).id
    nested = parts("a")
    for _ in range(11):
        nested = [PARENT.job(Work(), parts=nested)]

    for call, words in (
        (lambda: tailcar.add_parts(outbox.db, "0" * 64, parts("a")), "no such job"),
        (lambda: tailcar.add_parts(outbox.db, released, parts("a")), "it was released"),
        (lambda: tailcar.enqueue_all(outbox.db, nested), "more than 10 levels"),
    ):
        with pytest.raises(tailcar.InvalidParts, match=words):
            call()
    with pytest.raises(TypeError, match="only a part has"):
        tailcar.add_parts(outbox.db, None, parts("a"))
    assert outbox.value("select count(*) from tailcar_outbox.job") == 1


def test_handler_whose_parts_are_refused_is_not_retried(outbox):
    pipeline = tailcar.Pipeline()
    pipeline.transaction(tailcar.JobType("work", Work))(lambda job, db: tailcar.add_parts(db, job.id, parts("a")))

    assert outbox.run(pipeline).dead_reason == "BAD_PAYLOAD"


def test_handler_whose_part_conflicts_is_not_retried(outbox, driver):
    PART.enqueue(outbox.db, Work("a"), key="a")
    pipeline = driver.pipeline()
    pipeline.transaction(tailcar.JobType("work", Work))(lambda job, db: PARENT.enqueue(db, Work(), parts=parts("a")))

    assert outbox.run(pipeline).dead_reason == "JOB_CONFLICT"


@pytest.mark.parametrize(("autocommit", "statements"), [(False, 3), (True, 1)])
def test_many_parts_without_a_key_take_several_statements_in_a_transaction(outbox, service, monkeypatch, autocommit, statements):
    monkeypatch.setattr("tailcar._enqueuing.request.SLICE_JOBS_MAX", 3)

    with psycopg.connect(outbox.url, autocommit=autocommit) as db:
        PARENT.enqueue(db, Work("parent"), parts=(PART.job(Work(name)) for name in "abcdefg"))

    assert outbox.value("select count(distinct cmin::text) from tailcar_outbox.job where job_type = 'part'") == statements
    service.kit.run_queued()
    assert outbox.rows() == [*"abcdefg", "parent"]


def test_each_call_has_an_async_twin(outbox, service):
    async def use():
        engine = create_async_engine(outbox.url.replace("postgres://", "postgresql+asyncpg://"), poolclass=sqlalchemy.NullPool)
        async with AsyncSession(engine) as session, session.begin():
            parent = await PARENT.enqueue_async(session, Work(), key="p", parts=parts("a"))
            [known, added] = await tailcar.add_parts_async(session, parent.id, parts("a", "b"))
            assert (known.is_new, added.is_new, await PARENT.cancel_parts_async(session, "p")) == (False, True, 2)
            assert {each.key for each in await PARENT.list_parts_async(session, "p")} == {"a", "b"}
            return await PARENT.status_async(session, "p")

    assert asyncio.run(use()).parts == Parts(2, 0, 0, 2)


@pytest.mark.parametrize(("way", "runs"), [("deliver_twice", 1), ("crash_and_retry", 2)])
def test_kit_repeats_each_step_and_part(outbox, service, way, runs):
    outcome = getattr(service.kit, way)(PARENT, Work("parent"), parts=parts("steps", "a"))

    attempts = outbox.value("select array_agg(distinct attempt_count) from tailcar_outbox.jobs")
    assert (outcome.state, outbox.rows(), attempts) == ("succeeded", ["steps", "steps", "a", "parent"], [runs])


def test_kit_can_stop_between_steps_and_runs_no_job_that_is_not_a_part(outbox, service):
    PART.enqueue(outbox.db, Work("steps"), key="steps")
    service.kit.run(PARENT, Work("parent"), parts=[])

    assert [each.state for each in service.kit.run_queued(steps=1)] == ["queued"]
    assert outbox.rows() == ["parent", "steps"]
