"""The declared and stored schedules of a pipeline in Rust, with the functions and the template of its stack."""

from e2e.compat.ledger import LedgerStack
from e2e.support.ticks import TICK_GAPS

DONE = """
select from jobs where starts_with(job_key, 'cron:') and status = 'SUCCEEDED'
having count(distinct job_key like '%:acme') = 2"""
STORE = """
set role service;
select tailcar_outbox.tailcar_set_schedule('tick', 'acme', '* * * * *', 'Asia/Tokyo', '{"minute": "any"}')"""


def test_stack_in_rust_runs_one_job_for_each_tick(servers):
    stack = LedgerStack(servers.now, servers.folder)
    stack.rows(STORE)

    stack.do("reconciler")
    stack.until("a job of each schedule has succeeded", lambda: stack.work() or stack.rows(DONE), patience_s=300)
    stack.do("reconciler")

    assert stack.rows(TICK_GAPS) == [[60]]
