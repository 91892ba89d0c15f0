"""Jobs that run in steps, in Lambda's consumer. test_long_work.py kills and freezes them in each host."""

import time
from contextlib import suppress
from datetime import timedelta
from functools import partial

import pytest
import tailcar
from asgiref.sync import sync_to_async
from subject import DRIVERS, Work

COUNT = tailcar.JobType("work", Work, result=str, checkpoint=int)


def counting(seen, to=3, *, pause=0):
    pipeline = tailcar.Pipeline()

    @pipeline.external(COUNT)
    def count(job):
        seen.append((job.key, job.checkpoint))
        time.sleep(pause)
        done = (job.checkpoint or 0) + 1
        return tailcar.Continue(done, progress=(done, to)) if done < to else "done"

    return pipeline


def stop_after_first_step(outbox, pipeline):
    outbox.consumer(pipeline).follows_steps_for = 0
    return outbox.run(pipeline, "a")


def test_steps_follow_each_other_and_each_has_its_own_key_and_attempts(outbox, driver):
    pipeline, seen = driver.pipeline(), []
    job_type = tailcar.JobType("work", Work, checkpoint=tuple[str, int], max_attempts=2)

    @pipeline.transaction(job_type)
    def handle(job, db):
        driver.write(job, db)
        seen.append((job.step, job.attempt, job.checkpoint, job.idempotency_key.removeprefix(job.id)))
        if job.attempt == 1:
            raise ValueError("once")
        return tailcar.Continue(("after", job.step)) if job.step < 2 else None

    job = outbox.run(pipeline)
    for _ in range(3):
        job = outbox.retry(pipeline, job)

    steps = [(0, None, ""), (1, ("after", 0), "-1"), (2, ("after", 1), "-2")]
    assert seen == [(step, attempt, checkpoint, key) for step, checkpoint, key in steps for attempt in (1, 2)]
    assert (job.status, job.effects) == ("SUCCEEDED", 3)


@pytest.mark.parametrize("name", ["sqlalchemy", "django"])
def test_async_handler_commits_each_step_and_its_result_with_its_rows(outbox, name):
    pipeline = DRIVERS[name].pipeline()

    @pipeline.transaction(COUNT)
    async def handle(job, db):
        await (sync_to_async(DRIVERS[name].write)(job, db) if name == "django" else db.run_sync(partial(DRIVERS[name].write, job)))
        return tailcar.Continue(job.step) if job.step < 2 else "done"

    assert (outbox.run(pipeline, "a").effects, COUNT.status(outbox.db, "a").result) == (3, "done")


def test_next_step_waits_for_the_other_jobs_of_its_batch(outbox):
    kept = outbox.deliver(counting(seen := []), outbox.add("a"), outbox.add("b"))

    assert (kept, seen) == ([], [(key, checkpoint) for checkpoint in (None, 1, 2) for key in "ab"])


def test_jobs_that_run_side_by_side_have_steps_too(outbox):
    pipeline = counting(seen := [])
    pipeline.batch_concurrency("work", 3)

    assert outbox.deliver(pipeline, *map(outbox.add, "abc")) == []

    assert (len(seen), {COUNT.status(outbox.db, key).result for key in "abc"}) == (9, {"done"})


def test_step_that_may_not_fit_is_left_to_a_new_message(outbox):
    kept = outbox.deliver(counting(seen := [], pause=0.5), job_id := outbox.add("a"), seconds=2)

    status = COUNT.status(outbox.db, "a")
    assert (kept, len(seen), outbox.job(job_id).event) == ([], 1, "NEW")
    assert (status.state, status.progress, status.steps) == ("queued", (1, 3), 1)


@pytest.mark.parametrize("checkpoint", [None, str])
def test_release_that_cannot_read_the_checkpoint_leaves_the_job_to_one_that_can(outbox, checkpoint):
    job = stop_after_first_step(outbox, counting(seen := []))
    other = tailcar.Pipeline()
    other.external(tailcar.JobType("work", Work, checkpoint=checkpoint))(seen.append)
    outbox.consumer(other).expects_other_releases = True

    job = outbox.retry(other, job)
    assert (job.status, job.attempt_count, job.unrunnable_count, "checkpoint" in job.last_error) == ("RETRY", 0, 1, True)

    assert (outbox.retry(counting(seen), job).status, seen) == ("SUCCEEDED", [("a", None), ("a", 1), ("a", 2)])


@pytest.mark.parametrize(
    ("declared", "returned", "words"),
    [
        (None, tailcar.Continue(1), "work declares no checkpoint"),
        (int, tailcar.Continue("1"), "cannot be stored as int"),
        (str, tailcar.Continue("x" * 65_535), "exceeds 64 KiB"),
        (int, tailcar.Continue(1, progress=(-1, 3)), "progress must be"),
        (int, tailcar.Continue(1, progress=(0.5, 1)), "progress must be"),
        (int, tailcar.Continue(1, progress=(1, 2**63)), "progress must be"),
    ],
    ids=["undeclared", "other type", "long", "negative", "fraction", "huge"],
)
def test_step_that_cannot_be_stored_kills_its_job_and_undoes_its_rows(outbox, driver, declared, returned, words):
    pipeline = driver.pipeline()

    @pipeline.transaction(tailcar.JobType("work", Work, checkpoint=declared))
    def handle(job, db):
        driver.write(job, db)
        return returned

    job = outbox.run(pipeline)

    assert (job.dead_reason, job.effects, words in job.last_error) == ("BAD_CHECKPOINT", 0, True)


def test_null_is_a_checkpoint_like_any_other(outbox):
    pipeline, seen = tailcar.Pipeline(), []

    @pipeline.external(tailcar.JobType("work", Work, checkpoint=int | None))
    def handle(job):
        seen.append((job.step, job.checkpoint))
        return None if job.step else tailcar.Continue(None)

    assert (outbox.run(pipeline).status, seen) == ("SUCCEEDED", [(0, None), (1, None)])


def test_step_does_not_commit_if_its_handler_has_swallowed_its_timeout(outbox):
    pipeline = tailcar.Pipeline()

    @pipeline.external(COUNT, timeout=timedelta(milliseconds=50))
    def handle(_):
        with suppress(KeyboardInterrupt):
            time.sleep(60)
        return tailcar.Continue(1)

    assert (outbox.run(pipeline, "a").status, COUNT.status(outbox.db, "a").steps) == ("RETRY", 0)
