"""A database that any release has left becomes a new installation's equal, with all its rows and permissions.

Its owner migrates it, and is no superuser.
"""

import json
import os
import re
import subprocess

import pytest

from e2e.support.release import Release
from tools.stack import servers, sql
from tools.stack.paths import MARKET_MIGRATIONS
from tools.stack.servers import DATABASE

from . import snapshot, stored
from .workspace import TODAY

DUMPS = {f"{release.commit}-{program}": (release, program) for program, all in stored.WRITERS.items() for release in all}
CHANGES = {
    *("job.keeps_workflow", "job.workflow_generation", "job.last_ending", "job_failure.has_ended", "tailcar_schedule.expressions"),
    *("tailcar_job_type.replaced", "tailcar_job_type.failure_digest", "tailcar_job_type.held_digest"),
    *("tailcar_limit.replaced", "tailcar_limit.held_digest"),
    *("tailcar_runner.retention", "tailcar_retention", "lane.expedited_until", "lane.expedited_sequence"),
    *("tailcar_limit.applied_until", "tailcar_limit.applied_id", "tailcar_turn.group_name", "tailcar_turn.changed_by"),
}
"""The tables and columns of 0.1 that a migration changes or drops on purpose. The tests of that migration say how."""
CHANGES_SINCE_0_2 = {"outbox.hidden_until"}
DROPPED_FROM_EVENTS = {"event.event_type", "event.redrive_generation", "event.return_count"}
DROPPED_FROM_JOBS = {"keeps_workflow", "workflow_generation", "last_ending", "artifact_state", "ready_at", "kept_ordering_key"}
ONLY_WHILE_UNFINISHED = {"next_attempt_at", "claimed_by", "lease_until", "last_requeued_at", "unrunnable_count", "unrunnable_since"}
NOT_KEPT = {"SUCCEEDED": {*ONLY_WHILE_UNFINISHED, "blocked_count"}, "DEAD": {*ONLY_WHILE_UNFINISHED, "requeue_count"}}
"""The columns that a finished job no longer has."""
MESSAGE_COLUMNS = {
    **{name: name for name in ("sequence", "send_round", "return_count", "ordering_key", "trace_header", "destination")},
    **{"attempt_count": "send_failures", "last_error": "send_error"},
}
"""The columns of an unfinished job's event, and those of its row in `outbox` that hold them now."""
JOBS = """
select to_json(job), to_json(outbox), tailcar_message(1, job.job_type, job_id, job.redrive_generation)::json
  from tailcar_job_detail as job left join outbox using (job_id)"""
GRANTED_ANEW = re.compile(r"\w+ (job|job_failure|lane)\b")
"""Tailcar's roles keep only those permissions on these tables that a new installation gives them."""
MILLION_JOBS = """
set session_replication_role = replica;
insert into job (job_id, job_type, destination, payload, status, attempt_count, max_attempts, finished_at)
select lpad(to_hex(n), 64, '0'), 'old', 'old', '{}', 'SUCCEEDED', 1, 8, now() from generate_series(1, 1000000) as n"""
MEMBERSHIPS = f"""
select member.rolname::text, role.rolname::text from pg_roles as member, pg_roles as role
 where role.rolname ~ '^tailcar_{DATABASE}_' and pg_has_role(member.oid, role.oid, 'usage')"""


def create_owner(server):
    sql.execute(server, f"create role owner login createrole; alter database {DATABASE} owner to owner")


def tailcar(server, *arguments):
    no_aws = {"AWS_ENDPOINT_URL": "http://127.0.0.1:1", "AWS_EC2_METADATA_DISABLED": "true"}
    url = f"postgres://owner@127.0.0.1:{server['port']}/{DATABASE}"
    command = [TODAY.program("tailcar"), "--database", *arguments]
    ended = subprocess.run(command, env=os.environ | no_aws | {"DATABASE_URL": url}, capture_output=True, text=True, check=False)
    assert ended.returncode in (0, 1), ended.stderr  # 1 says that there are dead jobs
    return ended.stdout


def migrate(server, program, applied=0):
    """The database has `applied` of the market's own migrations already."""
    TODAY.build("tailcar")
    assert "is up to date" in tailcar(server, "migrate")
    for file in sorted(MARKET_MIGRATIONS.iterdir())[applied:] if program == "market" else []:
        sql.execute(server, f"set role owner; {file.read_text()}", DATABASE)


def comparable(definitions):
    """A dump spells a view's `between` out, and its restored conditions are then grouped differently."""
    return {re.sub("[()]", "", each) if each.startswith("CREATE VIEW public.") else each for each in definitions}


def assert_converted(server, before):
    """Before 0.2, a job's state was in the table `job`, and its message in `outbox_event`, beside the integration events."""
    assert snapshot.differences(before, after := snapshot.rows(server), CHANGES | {"job", "outbox_event"}) == set()
    assert_same_jobs(server, before)
    events = [event for event in before["outbox_event"] if event["event_type"] == "tailcar-event"]
    assert snapshot.differences({"event": events}, {"event": after["integration_event"]}, DROPPED_FROM_EVENTS) == set()
    assert len(after["integration_event"]) == len(events)


def assert_same_jobs(server, before):
    """Each job keeps its columns, and has its event's state, order and message."""
    jobs = {job["job_id"]: (job, *others) for job, *others in sql.with_outbox(server, JOBS, DATABASE)}
    events = {(event["job_id"], event["redrive_generation"]): event for event in before["outbox_event"]}
    assert jobs.keys() == {old["job_id"] for old in before["job"]}
    for old in before["job"]:
        job, outbox, message = jobs[old["job_id"]]
        expected = old | {"next_attempt_at": old.get("ready_at") or old["next_attempt_at"], "is_parked": bool(old.get("ready_at"))}
        expected["group_name"] = old.get("group_name") or None
        kept = expected.keys() - DROPPED_FROM_JOBS - NOT_KEPT.get(old["status"], set())
        assert {name: job[name] for name in kept} == {name: expected[name] for name in kept}
        assert (outbox is None) == (old["status"] in NOT_KEPT)

        event = events.get((old["job_id"], old["redrive_generation"]))
        assert event or outbox is None
        if not event or old["job_type"] == "tailcar-event":
            continue
        assert (message, job["ordering_key"]) == (json.loads(event["body"]), event["ordering_key"])
        if outbox:
            event["return_count"] = event.get("return_count") or 0
            kept = event.keys() & MESSAGE_COLUMNS
            assert {name: outbox[MESSAGE_COLUMNS[name]] for name in kept} == {name: event[name] for name in kept}
            send_at = event["next_attempt_at"] if event["status"] == "NEW" and not job["is_parked"] else None
            assert (job["message_status"], job["sent_at"], job["send_at"]) == (event["status"], event["published_at"], send_at)


@pytest.fixture(scope="module")
def new():
    """The definitions of a new installation by schema, and what its roles may do."""
    with servers.temporary(["postgres"]) as (now, _):
        create_owner(server := now["postgres"])
        migrate(server, "market")
        return {schema: snapshot.definitions(server, [schema]) for schema in ("tailcar_outbox", "public")}, snapshot.permissions(
            server
        )[0]


@pytest.mark.parametrize(("release", "program"), DUMPS.values(), ids=DUMPS)
def test_stored_database_gets_todays_definitions_and_keeps_its_rows_and_permissions(server, new, release, program):
    definitions, permissions = new
    create_owner(server)
    stored.restore(release, program, server, owner="owner")
    rows, (allowed, _) = snapshot.rows(server), snapshot.permissions(server)
    is_before_0_2 = "outbox_event" in rows
    jobs = rows["job"] if is_before_0_2 else [job for (job,) in sql.with_outbox(server, "select to_json(jobs) from jobs", DATABASE)]
    assert {job["status"] for job in jobs} >= {"PENDING", "SUCCEEDED", "DEAD"}
    has_record = program == "market" and not is_before_0_2
    applied = sql.execute(server, "select version from public._sqlx_migrations", DATABASE) if has_record else []

    migrate(server, program, len(applied))

    for schema in definitions if program == "market" else ["tailcar_outbox"]:
        assert comparable(snapshot.definitions(server, [schema])) ^ comparable(definitions[schema]) == set()
    if is_before_0_2:
        assert_converted(server, rows)
    else:
        for turn in rows["tailcar_turn"]:
            turn["is_irreplaceable"] = turn.pop("has_steps")
        assert snapshot.differences(rows, snapshot.rows(server), CHANGES_SINCE_0_2) == set()
    (now_allowed, possible), memberships = snapshot.permissions(server), sql.execute(server, MEMBERSHIPS)
    for role, before in allowed.items():
        needed = set().union(*(permissions[each] for member, each in memberships if member == role))
        kept = {each for each in before if role == "service" or not GRANTED_ANEW.match(each)}
        # A function's callers stay when its parameters change.
        functions = tuple(each[: each.index("(") + 1] for each in before if each.startswith("execute"))
        kept |= {each for each in possible if each.startswith(functions)}
        assert now_allowed[role] ^ ((kept | needed) & possible) == set(), role
    assert json.loads(tailcar(server, "status"))["causes"]
    for job in {job["status"]: job for job in jobs if job["job_type"] != "explain"}.values():
        shown = json.loads(tailcar(server, "show", job["job_id"]))["job"]
        assert (shown["status"], shown["payload"]) == (job["status"], job["payload"])


@pytest.mark.slow
def test_upgrade_of_more_than_a_million_jobs_needs_the_command_and_is_refused_in_a_django_deploy(server):
    TODAY.build("tailcar")
    create_owner(server)
    stored.restore(Release("57924a00"), "bank", server, owner="owner")
    sql.with_outbox(server, MILLION_JOBS, DATABASE)

    with pytest.raises(AssertionError, match="Run `tailcar migrate` at a time that suits you"):
        tailcar(server, "migrate", "--unattended")
    assert "is up to date" in tailcar(server, "migrate")

    assert sql.with_outbox(server, "select count(*) from jobs where job_type = 'old' and status = 'SUCCEEDED'", DATABASE) == [
        [10**6]
    ]


def test_changed_or_lost_row_is_a_difference_unless_its_column_is_named():
    before = {"job": [{"id": 1, "error": "a"}, {"id": 2, "error": "b"}]}
    after = {"job": [{"id": 1, "error": "c", "new": 0}], "new": [{}]}

    assert len(snapshot.differences(before, after, set())) == 3
    assert snapshot.differences(before, after, {"job.error"}) == {"job [2]"}
