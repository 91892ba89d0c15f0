"""The verdict of a stack, from what its own functions have recorded. Minutes pass by moving timestamps."""

import json

from e2e.support import emitted
from tools.stack import servers, sql

from . import orders
from .orders import tailcar

MAIL_IS_DOWN = """
    create function refuse() returns trigger language plpgsql as $$ begin raise exception 'the mail server is down'; end $$;
    create trigger refuse before insert on outside_effect for each row execute function refuse()"""
LOCK_IS_IN_THE_WAY = """
    create function refuse() returns trigger language plpgsql
        as $$ begin raise lock_not_available using message = 'a row is locked'; end $$;
    create trigger refuse before insert on outside_effect for each row execute function refuse()"""
HAS_WAITED = "update tailcar_outbox.outbox set enqueued_at = enqueued_at - interval '20 min'"
# The example's handlers neither snooze nor crash, so these statements do what such a consumer would.
CLAIM = "select from tailcar_outbox.job, tailcar_outbox.tailcar_claim_job('receipts', job.job_id, 0, '1 min', true)"
SNOOZE = "select from tailcar_outbox.outbox, tailcar_outbox.tailcar_fail(job_id, claimed_by, 'later', 'quiet hours', '8 hours')"
# Without the trigger, the reconciler's next run would restore the example's own limit.
IN_ORDER = """
    create function in_order() returns trigger language plpgsql
        as $$ begin new.concurrency := 1; new.in_order := true; return new; end $$;
    create trigger in_order before update on tailcar_outbox.tailcar_limit for each row execute function in_order();
    update tailcar_outbox.tailcar_limit set in_order = true where destination = 'receipts'"""
RECEIPTS_OF_ONE_ACCOUNT = """
    select tailcar_outbox.tailcar_enqueue_in_group('account-7', 'receipt', '{"order_id": "A-1"}') from generate_series(1, 3)"""
FLOOD = """
    select count(tailcar_outbox.tailcar_enqueue_job('receipt')) from generate_series(1, 700);
    update tailcar_outbox.outbox set enqueued_at = enqueued_at - interval '1 min';
    update tailcar_outbox.tailcar_backlog set measured_at = measured_at - interval '1 min'"""
BACKDATED_CLAIMS = """
    select replace(pg_get_functiondef('tailcar_outbox.tailcar_claim_token'::regproc), 'now()', $$now() - interval '20 min'$$)"""
# The example has no schedule, so these are the rows that its migrator and its reconciler would write.
SKIPPED_TICK = """
    update tailcar_outbox.tailcar_job_type set schedules = array['CRON_TZ=UTC 0 * * * *'] where job_type = 'receipt';
    insert into tailcar_outbox.tailcar_schedule (job_type, enqueued_until, skipped_tick, skipped_at)
    values ('receipt', now(), date_trunc('hour', now(), 'UTC'), now())"""


def problems(stack):
    checked = tailcar(stack, "status", "--check")
    found = {problem["kind"]: f"{problem['summary']}. {problem['advice']}" for problem in json.loads(checked.stdout)["problems"]}
    assert checked.returncode == bool(found)
    return found


def test_stack_names_a_failing_type_and_a_growing_backlog_and_deletes_nothing_by_default(stack):
    orders.place(stack, 5)
    stack.rows(MAIL_IS_DOWN)
    assert problems(stack) == {}

    stack.do("relay")
    stack.until("each job has failed", lambda: stack.count("select count(distinct job_id) from tailcar_outbox.job_failure") == 5)
    stack.until("the verdict says so", lambda: "failing" in problems(stack))
    assert all(words in problems(stack)["failing"] for words in ("receipt is failing", "the mail server is down"))
    stack.do("monitor")
    stack.until("the alarm's metric", lambda: failing_destinations(stack) == 1)

    stack.rows("drop trigger refuse on outside_effect")
    done = {"receipts SUCCEEDED": 5, "webhooks SUCCEEDED": 5}
    stack.until("all jobs are done", lambda: stack.do("relay") and orders.jobs(stack) == done)
    stack.do("reconciler")
    timed = "select sum(timed)::int from tailcar_outbox.tailcar_type_throughput where job_type = 'receipt'"
    assert (problems(stack), stack.count(timed)) == ({}, 5)
    [[job_id]] = stack.rows("select min(job_id) from tailcar_outbox.job")
    assert "Set DeleteAndCopy to enabled" in tailcar(stack, "delete", job_id, "--why=test", "--yes").stderr

    for _ in range(4):
        stack.rows(FLOOD)
        stack.do("reconciler")
    growing = problems(stack)["growing"]
    assert all(words in growing for words in ("receipts has a backlog of 2,800 jobs, growing by", "of type receipt"))


def test_stack_names_a_long_job_a_skipped_tick_and_the_holder_of_a_lock(stack):
    orders.place(stack, 1)
    stack.until("one job of each type is done", lambda: stack.do("relay") and "webhooks SUCCEEDED" in orders.jobs(stack))
    stack.do("reconciler")
    assert problems(stack) == {}

    with sql.session(stack.now["postgres"], servers.DATABASE) as holder:
        [[process]] = holder.run("select pg_backend_pid()")
        holder.run("begin; lock tailcar_outbox.job")
        locked = tailcar(stack, "status", "--check")
        assert locked.returncode == 1 and f"pg_terminate_backend({process})" in locked.stdout + locked.stderr
        holder.run("rollback")

        stack.rows(stack.count(BACKDATED_CLAIMS))
        job_id = stack.count("""select job_id from tailcar_outbox.tailcar_enqueue_job('receipt', '{"order_id": "A-1"}')""")
        holder.run("begin; lock purchase")
        stack.do("relay")
        stack.until("the job runs", lambda: "receipts CLAIMED" in orders.jobs(stack))
        assert f"The receipt job {job_id[:12]} has been running for 20 min" in problems(stack)["long_running"]

    stack.rows(SKIPPED_TICK)
    assert "The schedule `0 * * * *` of receipt skipped its tick" in problems(stack)["skipped_tick"]


def reason(stack, job_id):
    return json.loads(tailcar(stack, "show", job_id).stdout)["reason"]["summary"]


def test_stack_says_why_a_job_waits_at_each_step_of_its_way(stack):
    orders.place(stack, 1)
    [[job_id]] = stack.rows("select job_id from tailcar_outbox.job")
    stack.rows(HAS_WAITED)
    assert "is still in the outbox" in reason(stack, job_id)
    assert "the relay's schedule" in problems(stack)["stalled"]

    stack.rows(LOCK_IS_IN_THE_WAY)
    interrupted = "select max(blocked_count) from tailcar_outbox.tailcar_job_detail"
    stack.until("it was interrupted three times", lambda: stack.do("relay") and stack.count(interrupted) >= 3)
    assert all(words in problems(stack)["interrupted"] for words in (job_id[:12], "a row is locked", "that holds the lock"))

    stack.rows(f"drop function refuse cascade; {MAIL_IS_DOWN}")
    stack.until("it has failed", lambda: stack.do("relay") and "has failed" in reason(stack, job_id))
    assert job_id[:12] in problems(stack)["failing"]

    assert tailcar(stack, "pause", "receipts", "--until-resumed", "--why=the mail server is down").returncode == 0
    stack.until("it waits for the pause", lambda: "receipts is paused" in reason(stack, job_id))
    assert list(problems(stack)) == ["paused"]


def test_stack_is_healthy_beside_a_snooze_and_names_a_crashing_job_and_a_blocked_group(stack):
    orders.place(stack, 1)
    [[job_id]] = stack.rows("select job_id from tailcar_outbox.job")
    stack.rows(f"{CLAIM}; {SNOOZE}; {HAS_WAITED}")
    assert (problems(stack), "is snoozed" in reason(stack, job_id)) == ({}, True)

    stack.rows("update tailcar_outbox.outbox set next_attempt_at = now()")
    for _ in range(3):
        stack.rows(f"{CLAIM}; update tailcar_outbox.outbox set lease_until = now()")
    assert job_id[:12] in problems(stack)["crashing"]

    stack.rows(f"delete from tailcar_outbox.job; {MAIL_IS_DOWN}; {IN_ORDER}")
    stack.do("reconciler")
    stack.rows(RECEIPTS_OF_ONE_ACCOUNT)
    failures = "select count(*) from tailcar_outbox.job_failure"
    stack.until("the first has failed", lambda: stack.do("relay") and stack.count(failures) > 0)
    stack.rows(f"{HAS_WAITED}; update tailcar_outbox.tailcar_turn set admitted_at = admitted_at - interval '6 min'")
    stack.until("the verdict says so", lambda: stack.do("relay") and "blocked_group" in problems(stack))


def failing_destinations(stack):
    return max((point.value for point in emitted.points(stack.now) if point.metric == "FailingDestinations"), default=0)
