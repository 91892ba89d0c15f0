"""Today's command migrates a database that a release has left. Then both that release and today's code can use it."""

import json
import os
import subprocess

import pytest

from e2e.support.release import RELEASES, WITH_PIPELINE, WITH_WORKERS
from tools.stack import postgres, sql
from tools.stack.paths import PROJECT
from tools.stack.servers import DATABASE

from . import snapshot, statements, stored
from .workspace import TODAY

PROGRAMS = {"market": RELEASES, "ledger": WITH_PIPELINE, "bank": WITH_WORKERS}
DUMPS = {f"{release.commit}-{program}": (release, program) for program, releases in PROGRAMS.items() for release in releases}


class Database:
    def __init__(self, server, schema):
        self.server, self.SCHEMA = server, schema

    def rows(self, statement):
        return sql.execute(self.server, f"set search_path = public, {self.SCHEMA}; {statement}", DATABASE)

    def tailcar(self, *arguments):
        no_aws = {"AWS_ENDPOINT_URL": "http://127.0.0.1:1", "AWS_EC2_METADATA_DISABLED": "true"}
        variables = os.environ | no_aws | {"DATABASE_URL": postgres.url(self.server, DATABASE)}
        command = [TODAY.program("tailcar"), "--database", *arguments]
        ended = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
        assert ended.returncode in (0, 1), ended.stderr  # 1 says that there are dead jobs
        return ended.stdout


@pytest.mark.parametrize(("writer", "program"), DUMPS.values(), ids=DUMPS)
def test_stored_database_is_migrated_whole_and_fits_the_statements_of_its_release_and_of_today(server, writer, program):
    TODAY.build("tailcar")
    stored.restore(writer, program, server)
    database = Database(server, "public" if program == "market" else "tailcar_outbox")
    tables = snapshot.columns(database)
    before = snapshot.rows(database, tables) | snapshot.grants(database)
    jobs = database.rows("select job_id, status, payload from job where job_type <> 'price'")
    assert {status for _, status, _ in jobs} >= {"PENDING", "SUCCEEDED", "DEAD"}

    assert "is up to date" in database.tailcar("migrate")

    assert before - snapshot.rows(database, tables) - snapshot.grants(database) == set(), "lost in the migration"
    folders = [statements.CRATE, statements.WORKSPACE] if program == "market" else [statements.CRATE]
    for root in (writer.source(), PROJECT):
        assert statements.broken(server, *(root / folder for folder in folders)) == []
    assert json.loads(database.tailcar("status"))["causes"]
    for job_id, status, payload in jobs:
        shown = json.loads(database.tailcar("show", job_id))["job"]
        assert (shown["status"], shown["payload"]) == (status, payload)


@pytest.mark.parametrize(
    ("change", "complaint"),
    [("rename why to reason", '"why" does not exist'), ("alter action_id type integer", "returns")],
)
def test_renamed_or_retyped_column_breaks_a_released_statement(server, change, complaint):
    stored.restore(RELEASES[-1], "ledger", server)
    sql.execute(server, f"alter table tailcar_outbox.operator_action {change}", DATABASE)
    assert complaint in " ".join(statements.broken(server, RELEASES[-1].source() / statements.CRATE))
