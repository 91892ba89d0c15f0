"""Limits, and jobs in groups. The rules themselves are the database's, and are tested in Rust."""

from datetime import timedelta

import pytest
import tailcar
from subject import WORK, Work

HOUR = timedelta(hours=1)
IN_ORDER = """insert into tailcar_outbox.tailcar_limit (destination, concurrency, in_order, digest, held_until, applied_until)
              values ('work', 1, true, '', now(), 'infinity')"""
ADMIT = "select admitted from tailcar_outbox.tailcar_admit('work')"


def test_busy_group_keeps_its_other_jobs_from_starting_and_no_others(outbox):
    pipeline, started = tailcar.Pipeline(), []

    @pipeline.external(WORK)
    def handle(job):
        started.append(job.payload.name)
        if job.payload.name == "a1":
            raise RuntimeError("syncing") from tailcar.GroupBusy("429", after=HOUR)

    ids = [WORK.enqueue(outbox.db, Work(name), group=name[0]).id for name in ("a1", "a2", "b1")]
    assert outbox.value(ADMIT) == 3

    assert outbox.deliver(pipeline, *ids) == []

    assert (started, outbox.value(ADMIT), outbox.job(ids[0]).attempt_count) == (["a1", "b1"], 0, 0)
    assert 3500 < outbox.value("select extract(epoch from max(next_attempt_at) - now()) from tailcar_outbox.outbox") <= 3600


def test_ids_without_a_key_begin_like_those_of_sql(outbox):
    def start():
        return outbox.value("select left(job_id, 3) from tailcar_outbox.tailcar_enqueue_job('work')")

    before, jobs, after = start(), tailcar.enqueue_all(outbox.db, [WORK.job(Work())] * 2), start()

    assert {job.id[:3] for job in jobs} <= {before, after}
    assert {len(job.id) for job in jobs} == {32}
    assert [job.is_new for job in jobs] == [True, True]


def test_fixture_runs_queued_jobs_of_groups(tailcar_jobs, outbox):
    pipeline = tailcar.Pipeline()
    pipeline.external(WORK)(lambda _: None)
    pipeline.limit("work", latest=(HOUR, HOUR))
    tailcar.enqueue_all(outbox.db, [WORK.job(Work(), group="acme")] * 2)

    assert [outcome.state for outcome in tailcar_jobs(pipeline, outbox.url).run_queued()] == ["succeeded"] * 2


def test_fixture_runs_jobs_of_a_paused_group(tailcar_jobs, outbox):
    pipeline = tailcar.Pipeline()

    @pipeline.external(WORK)
    def handle(job):
        if job.payload.name == "busy":
            raise tailcar.GroupBusy("429", after=HOUR)

    tailcar.enqueue_all(outbox.db, [WORK.job(Work(name), group="acme") for name in ("busy", "next")])

    assert [outcome.state for outcome in tailcar_jobs(pipeline, outbox.url).run_queued()] == ["retrying", "succeeded"]


@pytest.mark.parametrize("group", ["", "x" * 257, "a\0b", 17])
def test_group_without_a_valid_name_is_refused(group):
    with pytest.raises((ValueError, TypeError), match="group"):
        WORK.job(Work(), group=group)


def test_each_rule_is_described_in_microseconds():
    pipeline = tailcar.Pipeline()
    pipeline.limit(
        "work", latest=(timedelta(0), HOUR), replaces=[WORK], group_rate=(1, HOUR), destination_rate=(2, timedelta(milliseconds=5))
    )

    assert [limit["rule"] for limit in pipeline._describe()["limits"]] == [
        {"latest": [0, 3_600_000_000, ["work"]]},
        {"group_rate": [1, 3_600_000_000]},
        {"destination_rate": [2, 5_000]},
    ]


@pytest.mark.parametrize(
    "rule",
    [
        {},
        {"concurrency": 1.5},
        {"concurrency": True},
        {"latest": HOUR},
        {"group_rate": (10, 1)},
        {"latest": (-HOUR, HOUR)},
        {"replaces": [WORK]},
        {"replaces": [], "latest": (HOUR, HOUR)},
        {"replaces": WORK, "latest": (HOUR, HOUR)},
    ],
)
def test_limit_of_the_wrong_shape_is_refused_where_it_is_written(rule):
    with pytest.raises(TypeError, match=next(iter(rule), "requires")):
        tailcar.Pipeline().limit("work", **rule)


def test_large_batch_without_groups_keeps_its_order_under_a_limit(outbox):
    outbox.db.execute(IN_ORDER)
    with outbox.db.transaction():
        jobs = tailcar.enqueue_all(outbox.db, [WORK.job(Work(), key=str(number)) for number in range(2_001)])

    assert outbox.value(ADMIT) == 1
    assert outbox.value("select job_id from tailcar_outbox.outbox where not is_parked") == jobs[0].id


@pytest.mark.parametrize("group", [None, "acme"])
def test_writer_that_states_no_retries_gets_those_of_the_handlers_type(outbox, group):
    declared = "'code', 'code', 3, '1 hour', '2 s', '2 s', '{}', '', now()"
    outbox.db.execute(f"insert into tailcar_outbox.tailcar_job_type values ({declared})")
    writers = [tailcar.JobType("code", Work), tailcar.JobType("code", Work, max_attempts=5, max_age=2 * HOUR)]

    jobs = [outbox.job(writer.enqueue(outbox.db, Work(), group=group).id) for writer in writers]

    assert [(job.max_attempts, job.max_age) for job in jobs] == [(3, HOUR), (5, 2 * HOUR)]
