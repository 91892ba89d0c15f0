"""A database that any release has left becomes a new installation's equal, with all its rows and permissions.

Its owner migrates it, and is no superuser.
"""

import json
import os
import subprocess

import pytest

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
    *("tailcar_runner.retention", "tailcar_retention"),
    *("tailcar_limit.applied_until", "tailcar_limit.applied_id", "tailcar_turn.group_name", "tailcar_turn.changed_by"),
}
"""The tables and columns that a migration changes or drops on purpose. The tests of that migration say how."""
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


def migrate(server, program):
    TODAY.build("tailcar")
    assert "is up to date" in tailcar(server, "migrate")
    for file in sorted(MARKET_MIGRATIONS.iterdir()) if program == "market" else []:
        sql.execute(server, f"set role owner; {file.read_text()}", DATABASE)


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
    assert {job["status"] for job in rows["job"]} >= {"PENDING", "SUCCEEDED", "DEAD"}

    migrate(server, program)

    for schema in definitions if program == "market" else ["tailcar_outbox"]:
        assert snapshot.definitions(server, [schema]) ^ definitions[schema] == set()
    assert snapshot.differences(rows, snapshot.rows(server), CHANGES) == set()
    (now_allowed, possible), memberships = snapshot.permissions(server), sql.execute(server, MEMBERSHIPS)
    for role, before in allowed.items():
        needed = set().union(*(permissions[each] for member, each in memberships if member == role))
        assert now_allowed[role] ^ ((before | needed) & possible) == set(), role
    assert json.loads(tailcar(server, "status"))["causes"]
    for job in {job["status"]: job for job in rows["job"] if job["job_type"] != "explain"}.values():
        shown = json.loads(tailcar(server, "show", job["job_id"]))["job"]
        assert (shown["status"], shown["payload"]) == (job["status"], job["payload"])


def test_changed_or_lost_row_is_a_difference_unless_its_column_is_named():
    before = {"job": [{"id": 1, "error": "a"}, {"id": 2, "error": "b"}]}
    after = {"job": [{"id": 1, "error": "c", "new": 0}], "new": [{}]}

    assert len(snapshot.differences(before, after, set())) == 3
    assert snapshot.differences(before, after, {"job.error"}) == {"job [2]"}
