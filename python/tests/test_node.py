"""The manual's consumer for Node, with the real driver."""

import fcntl
import json
import os
import re
import socket
import subprocess
from pathlib import Path

import pytest
import tailcar
from subject import Work
from test_failures import CASES

pytestmark = pytest.mark.slow
CONSUMER = Path(__file__).parents[2] / "docs/consumer.mjs"
WELCOME = tailcar.JobType("welcome", Work, destination="mail")
# Node enqueues and publishes only through SQL, which has cases of its own.
OF_A_LIBRARY = {name for name, case in CASES.items() if name.startswith(("enqueues", "publishes")) and "sql" not in case}
DISCONNECT = json.dumps(CASES["loses_its_connection"]["sql"])
CONFLICT = json.dumps(CASES["enqueues_a_conflicting_job_in_sql"]["sql"])
NAMED = {
    "fails_with_a_nul_in_a_long_text": r"throw new Error('é\0'.repeat(5000))",
    "panics": "throw Object.create(null)",
    "swallows_a_failed_statement": "await db.query('select 1 / 0').catch(() => {})",
    "snoozes_because_of_a_conflict": f"await db.query({CONFLICT}).catch((cause) => raise({{ kind: 'later', cause }}))",
    "rolls_back_writes_and_fails": "await db.query('rollback'); await write(); raise()",
    "uses_its_lost_connection": f"await db.query({DISCONNECT}).catch(write)",
    "cannot_reach_another_database": "await new pg.Client(process.env.NOWHERE).connect()",
    "cannot_reach_another_database_through_a_pool": "await other(process.env.NOWHERE).query('select')",
    "is_refused_by_another_database": "await other(process.env.DATABASE_URL.replace('//', '//not_')).query('select')",
    "loses_another_database": f"await other().query({DISCONNECT})",
}
# Each job writes a row, and then runs the code in its payload.
INVOKE = """
import pg from "pg";
import { handler, handlers } from "./consumer.mjs";
const raise = (fields) => { throw Object.assign(new Error("why"), fields); };
const other = (connectionString = process.env.DATABASE_URL) => new pg.Pool({ connectionString }).on("error", () => {});
const drizzle = async (db) => (await import("drizzle-orm/node-postgres")).drizzle(db);
handlers.welcome = async (job, db) => {
  const write = () => db.query("insert into effect (job_id) values ($1)", [job.job_id]);
  await write();
  await eval(`(async () => { ${job.payload.name} })()`);
};
const context = { getRemainingTimeInMillis: () => Number(process.argv[2]) };
console.log(JSON.stringify(await handler(JSON.parse(process.argv[1]), context)));
process.exit();
"""


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """The processes of pytest-xdist share one installation."""
    own = tmp_path_factory.getbasetemp()
    folder = (own.parent if "PYTEST_XDIST_WORKER" in os.environ else own) / "node"
    folder.mkdir(exist_ok=True)
    with open(folder / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "consumer.mjs").exists():
            packages = ["pg@8", "drizzle-orm@0.45"]
            subprocess.check_call(["npm", "install", "--silent", "--ignore-scripts", "--prefix=.", *packages], cwd=folder)
            (folder / "consumer.mjs").write_text(CONSUMER.read_text())
    return folder


def kept(folder, outbox, bodies, milliseconds=45_000):
    event = {"Records": [{"messageId": name, "body": body} for name, body in bodies.items()]}
    command = ["node", "--input-type=module", "-e", INVOKE, json.dumps(event), str(milliseconds)]
    printed = subprocess.check_output(command, cwd=folder, env=os.environ | {"DATABASE_URL": outbox.url}, timeout=120)
    return [each["itemIdentifier"] for each in json.loads(printed)["batchItemFailures"]]


def run(folder, outbox, *programs):
    """Delivers one batch with a job for each program; returns the jobs."""
    jobs = [outbox.add(program, WELCOME) for program in programs]
    assert kept(folder, outbox, {job_id: outbox.message(job_id) for job_id in jobs}) == []
    return [outbox.job(job_id) for job_id in jobs]


def ends(jobs):
    return [(job.dead_reason or job.status, job.attempt_count, job.effects) for job in jobs]


def program_of(name, case):
    if "sql" in case:
        return f"await db.query({json.dumps(case['sql'])})"
    if "says" in case:
        return f"raise({json.dumps({'kind': case['says'], 'reason': case.get('word'), 'wait': case.get('after')})})"
    return NAMED[name]


@pytest.fixture
def closed_port(monkeypatch):
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        monkeypatch.setenv("NOWHERE", f"postgres://nobody@127.0.0.1:{bound.getsockname()[1]}/none")
        yield


@pytest.mark.usefixtures("closed_port")
@pytest.mark.parametrize("name", sorted(CASES.keys() - OF_A_LIBRARY))
def test_failure_ends_as_listed(folder, outbox, name):
    """Also the test of `tailcar_fail`, to which the consumer leaves every wait and count."""
    case = CASES[name]
    job_type = tailcar.JobType("welcome", Work, destination="mail", max_attempts=case.get("max_attempts", 8))
    plain = program_of(name, case)

    for program in (plain, f"try {{ {plain} }} catch (cause) {{ raise({{ cause }}) }}"):
        job_id = outbox.add(program, job_type)
        assert kept(folder, outbox, {"m": outbox.message(job_id)}) == []

        job = outbox.job(job_id)
        assert outbox.value("select tailcar_outbox.tailcar_job_state(%s)", job_id) == case["state"]
        assert (job.dead_reason, job.attempt_count, job.effects) == (case.get("reason"), case["attempts"], 0)
        assert not re.search("ReferenceError|SyntaxError|TypeError", job.last_error)
        if case["state"] == "retrying":
            assert (job.next_attempt_at - job.created_at).total_seconds() >= case["wait"][0]
            assert job.wait <= case["wait"][1]
            assert "cause" not in case or job.last_ending == case["cause"]
        assert outbox.db.execute("delete from tailcar_outbox.lane where pause_count > 0").rowcount == case.get("paused", False)


def test_only_an_unreadable_message_stays_and_a_repeated_one_writes_nothing(folder, outbox):
    body = outbox.message(job_id := outbox.add("", WELCOME))

    assert kept(folder, outbox, {"unreadable": "text", "first": body, "again": body}) == ["unreadable"]

    assert ends([outbox.job(job_id)]) == [("SUCCEEDED", 1, 1)]


def test_branch_that_outlives_its_handler_writes_nothing(folder, outbox):
    jobs = run(
        folder,
        outbox,
        "await Promise.all([db.query('select').then(write), Promise.reject(new Error('503'))])",
        "globalThis.late = [write]; raise()",
        "late.push(write); db.release()",
        "late.forEach((write) => write()); await db.query('select')",
    )

    assert ends(jobs) == [("RETRY", 1, 0), ("RETRY", 1, 0), ("SUCCEEDED", 1, 1), ("SUCCEEDED", 1, 1)]


def test_helper_with_a_transaction_of_its_own_makes_the_job_dead_without_rows(folder, outbox):
    jobs = run(
        folder,
        outbox,
        "await (await drizzle(db)).transaction(async () => raise()).catch(async (error) => { await write(); throw error; })",
        "await (await drizzle(db)).transaction(write)",
        "await Promise.allSettled([db.query('rollback'), write()])",
        "await db.query('commit').catch(write)",
        "await db.query('savepoint own'); await write(); await db.query('rollback to own')",
    )

    assert ends(jobs) == [("TRANSACTION_ENDED", 1, 0)] * 4 + [("SUCCEEDED", 1, 1)]


def test_whatever_is_thrown_ends_its_claim(folder, outbox):
    jobs = run(
        folder,
        outbox,
        "raise({ kind: 'ObjectId', wait: 'no', reason: new Error('bad id'), code: 11000 })",
        "raise({ kind: 'transient', wait: 'soon' })",
        "raise({ kind: 'transient', reason: { id: 1n } })",
        "throw undefined",
        "const error = new Error('loop'); error.cause = error; throw error",
        "await db.query('select $1', [{ id: 1n }])",
        "await Promise.any([(async () => raise({ kind: 'permanent', reason: 'REFUSED' }))()])",
    )

    assert ends(jobs) == [("RETRY", 1, 0)] * 6 + [("REFUSED", 1, 0)]


def test_error_of_drizzle_is_stored_with_its_cause_and_without_its_parameters(folder, outbox):
    execute = "const { sql } = await import('drizzle-orm'); await (await drizzle(db)).execute"
    deadlock = CASES["meets_a_deadlock"]["sql"]

    jobs = run(folder, outbox, execute + "(sql`select ${'ann@example.com'}::text, 1 / 0`)", f"{execute}(sql`{deadlock}`)")

    assert ends(jobs) == [("RETRY", 1, 0), ("RETRY", 0, 0)]
    assert "division by zero" in jobs[0].last_error
    assert "ann@" not in jobs[0].last_error


def test_payload_that_is_too_deep_to_parse_fails_its_job_and_is_not_blamed_on_the_connection(folder, outbox):
    enqueue = "select job_id from tailcar_outbox.tailcar_enqueue_job('welcome', %s, destination => 'mail')"
    job_id = outbox.value(enqueue, '{"deep": ' + 5000 * "[" + 5000 * "]" + "}")

    assert kept(folder, outbox, {"m": outbox.message(job_id)}) == []

    stored = "select array[status, attempt_count::text, left(last_error, 10)] from tailcar_outbox.jobs"
    assert outbox.value(stored) == ["RETRY", "1", "RangeError"]


def test_handler_gets_its_group_and_every_digit_of_a_large_id(folder, outbox):
    plain = [2**53 - 1, 0.12345678901234566, 'a \\" 1234567890123456789 \\']
    program = "throw new Error(JSON.stringify([job.group, ...job.payload.values]))"
    payload = json.dumps({"name": program, "values": [1234567890123456789, -(2**53) - 1, *plain]})
    enqueue = "select job_id from tailcar_outbox.tailcar_enqueue_in_group('acme', 'welcome', %s, destination => 'mail')"
    job_id = outbox.value(enqueue, payload)
    outbox.db.execute("select tailcar_outbox.tailcar_admit('mail')")

    kept(folder, outbox, {"m": outbox.message(job_id)})

    seen = json.loads(outbox.job(job_id).last_error.removeprefix("Error: "))
    assert seen == ["acme", "1234567890123456789", "-9007199254740993", *plain]


def test_role_and_search_path_of_a_job_reach_no_other(folder, outbox):
    jobs = run(folder, outbox, "await db.query('set search_path = tenant; set role pg_monitor')", "")

    assert ends(jobs) == [("SUCCEEDED", 1, 1)] * 2


def test_setting_of_a_tenant_reaches_no_other_job(folder, outbox):
    jobs = run(folder, outbox, "await db.query('set app.tenant = acme')", "throw (await db.query('show app.tenant')).rows")

    assert jobs[1].last_error == "[ { 'app.tenant': '' } ]"


def test_statement_that_a_failed_handler_leaves_running_holds_up_no_job(folder, outbox):
    outbox.db.execute("select pg_advisory_lock(1)")

    jobs = run(folder, outbox, "await Promise.all([db.query('select pg_advisory_lock(1)'), Promise.reject(new Error())])", "")

    assert ends(jobs) == [("RETRY", 1, 0), ("SUCCEEDED", 1, 1)]


def test_job_that_is_cancelled_while_it_runs_leaves_no_row(folder, outbox):
    job_id = outbox.add("await other().query('select tailcar_outbox.tailcar_cancel_job($1)', [job.job_id])", WELCOME)

    assert kept(folder, outbox, {"m": outbox.message(job_id)}) == ["m"]

    assert ends([outbox.job(job_id)]) == [("CANCELLED", 1, 0)]


def test_dead_job_is_logged_with_its_cause(folder, outbox, capfd):
    [job] = run(folder, outbox, "raise({ kind: 'permanent', cause: new Error('no mailbox') })")

    assert f"job {job.job_id} is dead: Error: why: Error: no mailbox" in capfd.readouterr().err


def test_job_for_which_there_is_no_time_goes_back_to_the_outbox(folder, outbox):
    job_id = outbox.add("late", WELCOME)

    assert kept(folder, outbox, {"late": outbox.message(job_id)}, milliseconds=500) == []

    assert (outbox.job(job_id).status, outbox.job(job_id).event) == ("PENDING", "NEW")
