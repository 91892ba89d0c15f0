"""Today's code finishes the work that each release has left. Every job has its effect once, and every key stays known.

The functions and the service log in with the roles that they had.
"""

from collections import defaultdict

import pytest

from e2e.support.programs import until
from e2e.support.release import FIRST, LAST, RELEASES, Release
from tools.stack import sql
from tools.stack.rehearsal import session
from tools.stack.servers import DATABASE

from . import bank, clock, imports, ledger, snapshot, stored
from .backlog import Backlog
from .ledger import LedgerStack
from .market import MarketStack
from .stack import released_event

PUBLISHED = """
select destination, tailcar_message(1, job_type, job_id, redrive_generation) from tailcar_job_detail
 where message_status = 'PUBLISHED'"""


def releases(program):
    """Only the oldest and the newest are quick. test_stored.py migrates the others too."""
    writers = stored.WRITERS[program]
    marks = {each: () if each in (writers[0], writers[-1]) else (pytest.mark.slow,) for each in writers}
    return pytest.mark.parametrize("release", [pytest.param(each, id=each.commit, marks=marks[each]) for each in marks])


def restore(release, program, server):
    """Returns the bodies of the messages that the release has sent, by destination, whether or not they had been handled."""
    stored.restore(release, program, server)
    sent = defaultdict(list)
    for destination, messages in stored.messages(release, program).items():
        sent[destination] += [message["Body"] for message in messages]
    if events := snapshot.rows(server).get("outbox_event"):
        published = [(event["destination"], event["body"]) for event in events if event["status"] == "PUBLISHED"]
    else:
        published = sql.with_outbox(server, PUBLISHED, DATABASE)
    for destination, body in published:
        sent[destination].append(body)
    return sent


def deliver_old_messages(stack, sent):
    for destination in stack.now["queues"]:
        stack.deliver(destination, sent[destination])


def repair_and_work(stack, after):
    stack.elapse(after)
    for function in ("monitor", "reconciler", "janitor"):
        stack.do(function, released_event(function))
    stack.work()


def take_events(stack, queue):
    return [message["Body"].strip() for batch in stack.take(stack.event_queues[queue]) for message in batch]


@releases("market")
def test_market_finishes_its_jobs_and_events(servers, release):
    sent = restore(release, "market", server := servers.now["postgres"])
    stack = MarketStack(servers.now, servers.folder, LAST.source())
    clock.rewind(server)
    for key, digest in stack.rows("select key, sha256 from artifact"):
        stack.client("s3").put_object(Bucket=stack.now["bucket"], Key=key, Body=stored.objects()[digest].encode())
    dead = stack.rows("""
        select job_id from jobs
         where status = 'DEAD' and dismissed_at is null and (dead_reason = 'ATTEMPTS_EXHAUSTED' or job_type = 'tailcar-event')""")
    assert len(dead) == 3

    deliver_old_messages(stack, sent)
    stack.tailcar("redrive", *(job_id for (job_id,) in dead), "--stack=tailcar", "--why=repaired", "--rate=100", "--yes")
    stack.work()
    for _ in ("the jobs", "their follow-up jobs"):
        repair_and_work(stack, after="1 hour")

    left = stack.rows("select distinct dead_reason from jobs where status <> 'SUCCEEDED' and dismissed_at is null")
    assert sorted(left) == [["BAD_PAYLOAD"], ["EXPIRED"], ["STALE"]]
    for queue in stack.event_queues:
        assert sorted(take_events(stack, queue)) == ["dead", "redriven", "unsent"]
    # The first release does not find the company in "Apple announces …".
    name = "Apple Inc" if release == FIRST else "Apple"
    mentions = stack.count(f"select count(*) from news_revision where title like '{name} %'")
    assert stack.count("select sum(mentions) from mention_bucket") == mentions
    assert stack.count("select count(*) from jobs where job_type = 'price' and status = 'SUCCEEDED'") == 40
    assert [stack.count(f"select count(*) from {table}") for table in ("price_trigger", "explanation")] == [1, 1]

    before = snapshot.rows(server)
    session.put_bars(stack.now, 40)
    Backlog(stack, range(40)).repeat()
    deliver_old_messages(stack, sent)
    renewed = {"bar_coverage", "source_status", "tailcar_limit", "tailcar_host", "tailcar_hold"}
    assert snapshot.differences(before, snapshot.rows(server), renewed) == set()


@releases("ledger")
def test_pipeline_in_lambda_finishes_its_jobs_and_events(servers, release):
    sent = restore(release, "ledger", server := servers.now["postgres"])
    stack = LedgerStack(servers.now, servers.folder)
    clock.rewind(server)
    assert stack.states() == ledger.LEFT
    finished = dict.fromkeys(ledger.LEFT, "succeeded") | {"cancelled": "cancelled"}

    stack.rows("truncate trouble")
    deliver_old_messages(stack, sent)
    stack.tailcar("redrive", ledger.KEYS["dead"], "--stack=tailcar", "--why=repaired", "--yes")
    repair_and_work(stack, after="1 hour")
    assert stack.states() == finished | {"scheduled": "scheduled"}
    repair_and_work(stack, after="1 day")
    assert stack.states() == finished

    # From 0.2 on, a key conflicts if its job was cancelled or has another time.
    conflicting = {"cancelled", "scheduled"} if release in RELEASES[RELEASES.index(Release("d93f44a0")) :] else set()
    assert {stack.write("enqueue", key) for name, key in ledger.KEYS.items() if name not in conflicting} == {"false"}
    stack.write("publish", ledger.KEYS["unsent"])
    deliver_old_messages(stack, sent)
    stack.work()
    entries = [name for (name,) in stack.rows("select name from entry")]
    assert sorted(entries) == sorted(key for name, key in ledger.KEYS.items() if name != "cancelled")
    assert take_events(stack, "audit.fifo") == [ledger.KEYS["unsent"]]


@releases("bank")
@pytest.mark.parametrize("service", [bank.Bank, bank.PythonBank], ids=["rust", "python"])
def test_worker_lets_parked_blocked_and_debounced_jobs_wait_and_then_runs_them_once(server, release, service):
    stored.restore(release, "bank", server)
    service = service(server)
    service.tailcar("migrate")
    clock.rewind(server)

    service.enqueue(range(5))
    assert service.states() == bank.LEFT, "both versions compute the same ids"
    with service.worker():
        service.enqueue([6])
        until(lambda: 6 in service.done("booking") and 6 in service.done("mail"))
    assert (service.accounts(), len(service.done("export")), service.done("index")) == ([[0, 2, 4, 6], []], 3, [])

    [[dead]] = service.rows("truncate trouble; select job_id from jobs where dead_reason = 'REFUSED'")
    service.tailcar("redrive", dead, "--why=repaired", "--yes")
    clock.elapse(server, "1 day")
    with service.worker():
        until(lambda: not service.rows("select from jobs where finished_at is null"))

    assert service.accounts() == [[0, 2, 4, 6], [1, 3]]
    assert sorted(service.done("export")) == sorted(service.done("mail")) == [0, 1, 2, 3, 4, 6]
    assert (service.done("index"), service.states()["index STALE"]) == ([6], 5)


@releases("imports")
def test_worker_resumes_steps_parents_and_stored_schedules_and_repeats_no_effect(server, release):
    stored.restore(release, "imports", server)
    service = imports.Imports(server)
    service.tailcar("migrate")
    clock.rewind(server)
    assert service.states() == imports.LEFT
    assert service.enqueue() == {"KNOWN"}
    reminders = {effect for effect in service.effects() if " reminder " in effect}

    service.rows("truncate trouble; select tailcar_reschedule_job('summary', 'withdrawn', now())")
    service.tailcar("redrive", "broken", "--why=repaired", "--yes")
    clock.elapse(server, "2 days")
    with service.worker():
        until(lambda: service.states() == dict.fromkeys(imports.LEFT, "succeeded") | {"broken failed": "dead"})
        until(lambda: {effect.split()[0] for effect in set(service.effects()) - reminders} >= {"kept", "edited"})

    pages = [f"{name} page {page}" for name in imports.FILES for page in (1, 2, 3)]
    summaries = [f"{name} has {parts} parts" for name, parts in imports.PARENTS.items()]
    assert sorted(effect for effect in service.effects() if " reminder " not in effect) == sorted(pages + summaries)
    assert service.effects().index("halfway page 3") < service.effects().index("behind page 1"), "the turns keep their order"
    assert service.rows("select result from tailcar_job_status('summary', 'finished')") == [[1]]
