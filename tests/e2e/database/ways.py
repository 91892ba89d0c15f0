"""Runs the tests of database connections, each with the server it needs."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from tools.stack import migrations, postgres, servers, sql
from tools.stack.say import Failed

from . import certificates, pgbouncer, suite

VERSIONS = ("14", "18")
"""The oldest and the newest that Tailcar supports."""

# Migrators exclude each other with a session lock, so they never go through a pooler. Nor does a pooler keep what SET has set.
NEEDS_A_SESSION = ["--skip", "migrations::", "--skip", "set_without_local", "--skip", "is_told_the_grant"]
# Their own SQL names the shared layout's record, roles or schema, or a table of the market.
SHARED_LAYOUT_ONLY = [
    "migrations::",
    "roles::",
    "smoke_jobs_succeed",
    "writer_needs_no_right_but",
    "every_foreign_key_has_an_index",
    "lock_holds_off_a_correction",
    "writer_who_may_read_no_table",
    "schema_that_is_too_old",
]
TLS_TESTS = ["cargo", "test", "--test", "database", "--quiet", "--", "--ignored", "--skip=citus::"]
LOGINS = "host all postgres all password\nhostssl all all all scram-sha-256\n"


def tls():
    with servers.temporary(["postgres"]) as (now, _):
        root = switch_on_tls(now["postgres"], "localhost")
        environment = {
            "TAILCAR_TLS_URL": postgres.url(now["postgres"], "postgres").replace("127.0.0.1", "localhost"),
            "TAILCAR_TLS_ROOT": str(root),
            "TAILCAR_TLS_STRANGER": str(certificates.make(root.parent, "stranger", "localhost")),
        }
        return subprocess.call(TLS_TESTS, env={**os.environ, **environment})


def versions(*wanted: str) -> int:
    """Runs the tests on each of `wanted`: a major version, or the folder of an installation's programs."""
    failed = []
    for version in wanted or VERSIONS:
        os.environ["POSTGRES_BIN"] = os.path.abspath(postgres.from_conda_forge(version) if version.isdigit() else version)
        subprocess.check_call([postgres.programs() / "postgres", "--version"])
        if servers.run(suite.command()) != 0:
            failed.append(version)
    if failed:
        raise Failed(f"tests failed on PostgreSQL {' and '.join(failed)}")
    return 0


def pooler(*options):
    program = pgbouncer.find()
    with servers.temporary() as (now, path):
        migrations.apply(now["postgres"], "template1")
        with pgbouncer.running(program, now["postgres"], path.parent) as pooled:
            url = postgres.url({**now["postgres"], "port": pooled}, servers.DATABASE)
            environment = {**os.environ, **servers.variables(now, path), "DATABASE_URL": url}
            return subprocess.call([*suite.command(without=["database"]), "--", *NEEDS_A_SESSION, *options], env=environment)


def own_schema(*options: str) -> int:
    with servers.temporary() as (now, path):
        server, environment = now["postgres"], {**os.environ, **servers.variables(now, path)}
        install = ["cargo", "run", "--quiet", "--bin=tailcar", "migrate"]
        subprocess.check_call(install, env={**environment, "DATABASE_URL": postgres.url(server, "template1")})
        # So that sqlx::test installs no second outbox, and the tests' own SQL finds this one.
        migrations.record(server, "template1")
        sql.execute(server, "alter role all set search_path = public, tailcar_outbox")
        skipped = [f"--skip={name}" for name in SHARED_LAYOUT_ONLY]
        return subprocess.call([*suite.command(without=["database"]), "--", *skipped, *options], env=environment)


def server() -> int:
    """Prints the URL of a new server and the folder of its programs; removes it when standard input ends."""
    with servers.temporary(["postgres"]) as (now, _):
        print(postgres.url(now["postgres"], "postgres"), postgres.programs(), sep="\n", flush=True)
        sys.stdin.read()
    return 0


def switch_on_tls(server, host):
    """Switches the running server to TLS and passwords for new connections; returns the path of its authority's certificate."""
    folder = Path(server["folder"]) / "tls"
    folder.mkdir(mode=0o755)
    root, certificate, key = certificates.make(folder, "server", host), folder / "server.crt", folder / "server.key"
    shutil.chown(key, postgres.as_user().get("user", os.geteuid()))
    for name, value in (("ssl_cert_file", certificate), ("ssl_key_file", key), ("ssl", "on")):
        sql.execute(server, f"alter system set {name} = '{value}'")
    [[logins]] = sql.execute(server, "show hba_file")
    Path(logins).write_text(LOGINS)
    sql.execute(server, "select pg_reload_conf()")
    return root
