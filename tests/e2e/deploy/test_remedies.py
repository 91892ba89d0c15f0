"""Stages the errors of "When the first deploy fails" and the differences after a restore, and applies the manual's remedies."""

import json
import re
import shutil
import subprocess
from contextlib import closing

import pytest

from e2e.support.certificates import switch_on_tls
from e2e.support.clock import elapse
from e2e.support.programs import until
from tools.bench.function import Function
from tools.stack import aws, cargo_build, postgres, sql
from tools.stack.paths import HOME, PROJECT
from tools.stack.servers import DATABASE

from .migrator import Migrator

DOCS = PROJECT / "docs"


@pytest.fixture(scope="module", autouse=True)
def programs():
    cargo_build.build(["tailcar", "orders"], HOME / "logs/build.log")


@pytest.fixture
def migrator(server, tmp_path):
    return Migrator(postgres.secret(server, "shop"), tmp_path / "log")


def row(page, words):
    """The last cell of the table's row whose first cell has `words`."""
    rows = [line.strip("| ").split(" | ") for line in (DOCS / page).read_text().splitlines() if line.startswith("|")]
    [remedy] = [cells[-1] for cells in rows if words in cells[0]]
    return remedy


def remedy(migrator, words):
    """Fails a deploy with `words`, and returns what the manual says to do then."""
    assert words in migrator.failure()
    return row("deploy.md", words)


def log_in_as_owner(server, migrator, attributes=""):
    sql.execute(server, f"create role owner login {attributes}")
    migrator.secret["username"] = "owner"


def test_statement_for_an_owner_without_attributes_lets_the_deploy_succeed(server, migrator):
    log_in_as_owner(server, migrator)
    sql.execute(server, "create database shop owner owner")
    # Through a pooler the functions' login is not tried, for which this server would need IAM.
    migrator.variables |= {"DATABASE_LOGINS": "iam", "FUNCTION_POOLER_HOST": "127.0.0.1"}

    sql.execute(server, remedy(migrator, "permission denied to create role").strip("`"))

    migrator.succeeds()


def test_statements_for_a_database_of_another_user_let_the_deploy_succeed(server, migrator):
    log_in_as_owner(server, migrator)
    sql.execute(server, "create database shop")
    sql.execute(server, "revoke create on schema public from public", "shop")  # as from PostgreSQL 15

    sql.execute(server, re.search(r"have it run: (.*?;)", migrator.failure())[1], "shop")
    sql.execute(server, remedy(migrator, "permission denied for schema public").strip("`"))

    migrator.succeeds()


def test_secret_without_a_host_works_with_the_parameter(server, migrator):
    sql.execute(server, "create database shop")
    host = migrator.secret.pop("host")

    assert "`DatabaseHost`" in remedy(migrator, "nor DATABASE_HOST specifies the database host")
    migrator.variables["DATABASE_HOST"] = host

    migrator.succeeds()


def test_database_in_latin1_is_replaced_beside_it_with_the_statement_of_the_reference(server, migrator):
    log_in_as_owner(server, migrator, "createdb")
    sql.execute(server, "create database shop owner owner encoding 'LATIN1' template template0")
    assert "database.md#encoding" in remedy(migrator, "the outbox requires UTF-8")
    [(create, name)] = re.findall(r"`(create database (\w+) encoding .*?)`", (DOCS / "reference/database.md").read_text())

    with sql.session(server) as owner:
        owner.run("set role owner")
        owner.run(create)
    migrator.variables["DATABASE_NAME"] = name

    migrator.succeeds()


def test_each_failure_of_tls_has_a_row_whose_remedy_lets_the_deploy_succeed(server, migrator):
    sql.execute(server, "create database shop")
    del migrator.secret["sslmode"]
    migrator.secret["host"] = "localhost"
    assert "turn it on" in remedy(migrator, "server does not support TLS")
    root = switch_on_tls(server, "localhost")
    shutil.copy(root.with_name("server.crt"), root.with_name("right.crt"))

    def serve(command):
        loaded = "select pg_conf_load_time()"
        subprocess.run(command, shell=True, cwd=root.parent, check=True, capture_output=True)
        before = sql.execute(server, loaded)
        sql.execute(server, "select pg_reload_conf()")
        until(lambda: sql.execute(server, loaded) != before)

    assert "CA certificate" in remedy(migrator, "UnknownIssuer")
    migrator.secret["sslrootcert"] = root.read_text()
    migrator.succeeds()

    sign = "openssl x509 -req -in server.csr -CA server-ca.crt -CAkey server-ca.key -out server.crt"
    for command, words in [
        (f"echo basicConstraints=CA:FALSE > nameless.ext; {sign} -extfile nameless.ext", "not valid for name"),
        ("openssl req -x509 -key server.key -subj /CN=localhost -out server.crt", "CaUsedAsEndEntity"),
    ]:
        serve(command)
        assert "alternative names" in remedy(migrator, words)
    serve("cp right.crt server.crt")
    migrator.succeeds()


def test_migrator_that_is_invoked_again_uses_the_database_that_its_secret_names_by_then(server, migrator):
    del migrator.variables["DATABASE_NAME"]
    with migrator.sandbox() as function:
        for name in ("old", "restored"):
            sql.execute(server, f"create database {name}")
            migrator.secret["dbname"] = name

            assert function.invoke({})["database"].startswith(f"{name} at ")


def test_remedies_for_the_differences_after_a_restore_leave_none(servers, tmp_path):
    now, s3, bucket = servers.now, aws.client(servers.now, "s3"), {"Bucket": "artifacts"}
    variables = now["aws"] | {"AWS_EC2_METADATA_DISABLED": "true", "DATABASE_URL": now["database_url"]}
    subprocess.run([cargo_build.program("tailcar"), "migrate"], env=variables, check=True, capture_output=True)
    s3.create_bucket(**bucket)
    s3.put_bucket_versioning(**bucket, VersioningConfiguration={"Status": "Enabled"})
    for name in ("deleted", "later", "replaced"):
        s3.put_object(**bucket, Key=f"artifacts/{name}", Body=name.encode())
    backup = """insert into tailcar_outbox.artifact (key, state, owner, sha256, size_bytes, created_at)
                select 'artifacts/' || name, 'REFERENCED', 'test', repeat('a', 64), length(name), now() - interval '2 days'
                  from unnest('{deleted, replaced}'::text[]) as name"""
    sql.execute(now["postgres"], backup, DATABASE)
    mistakes = {
        "artifacts/deleted": s3.delete_object(**bucket, Key="artifacts/deleted"),
        "artifacts/replaced": s3.put_object(**bucket, Key="artifacts/replaced", Body=b"?"),
    }
    settings = variables | {"TAILCAR_FUNCTION": "sweeper", "ARTIFACT_BUCKET": "artifacts", "SWEEP_GRACE_SECONDS": "86400"}

    with closing(Function(cargo_build.program("orders"), "", settings, log=tmp_path / "log")) as sweeper:
        found = {kind: keys for kind, (_, keys) in sweeper.invoke({"audit": {}})["differences"].items()}
        assert set(found) == {"WITHOUT_ROW", "WITHOUT_OBJECT", "OTHER_SIZE"}

        sweeper.invoke(json.loads(row("operating/restore.md", "WITHOUT_ROW").split("`")[1]))
        for key in found["WITHOUT_OBJECT"] + found["OTHER_SIZE"]:
            s3.delete_object(**bucket, Key=key, VersionId=mistakes[key]["VersionId"])
        sql.execute(now["postgres"], elapse("1 day"), DATABASE)
        sweeper.invoke({})

        assert sweeper.invoke({"audit": {}})["differences"] == {}
    assert [each["Key"] for each in s3.list_objects_v2(**bucket)["Contents"]] == list(mistakes)
