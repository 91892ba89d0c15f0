"""Tailcar behind a real pgbouncer. In transaction mode, no command may leave a setting or a lock in the pooler's sessions."""

import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager

import pytest

from e2e.compat import stored
from e2e.support import pgbouncer
from e2e.support.programs import until
from e2e.support.release import Release
from tools.bench.function import Function
from tools.bench.loopback import serve
from tools.stack import cargo_build, postgres, sql
from tools.stack.servers import DATABASE

pytestmark = pytest.mark.slow

SESSIONS = 4
TRANSACTION_MODE = f"pool_mode = transaction\ndefault_pool_size = {SESSIONS}\n"
LENIENT = "ignore_startup_parameters = extra_float_digits,options\nmax_prepared_statements = 500\n"
POOLINGS = {"default": "", "lenient": LENIENT, "rotating": "server_round_robin = 1", "unprepared": "max_prepared_statements = 0"}
# pgbouncer itself sets `application_name` for each client. A name with a dot appears as soon as its library is loaded.
STATE = """select name || ' = ' || setting from pg_settings where name <> 'application_name' and name not like '%.%'
           union all select 'role = ' || current_user
           union all select 'lock ' || objid from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()
           union all select 'statement ' || name from pg_prepared_statements where name not like 'PGBOUNCER%'"""
VERSIONS = """select version from tailcar_outbox._sqlx_migrations where description ~ 'index' and version not in (3, 38, 39)
              union all select 0 from pg_proc where proname = 'tailcar_revision' order by 1"""
"""The migrations that build an index, and the revision. An upgraded outbox also lists migrations that only defined functions."""
BLOCKED = "select pid from pg_stat_activity where wait_event_type = 'Lock'"
INVALID = "select indexrelid from pg_index where not indisvalid"
ALEMBIC = """
import os, subprocess, sqlalchemy
with sqlalchemy.create_engine(os.environ["DATABASE_URL"].replace("postgres:", "postgresql+psycopg:", 1)).begin() as bind:
    sql = subprocess.check_output(["tailcar", "migrate", "--print"], text=True)
    bind.exec_driver_sql(sql, execution_options={"no_parameters": True})
"""
INVOCATION = """
import sys, types
from tailcar.function import handler
handler({"Records": [{"messageId": "1", "body": sys.argv[1]}]}, types.SimpleNamespace(get_remaining_time_in_millis=lambda: 45000))
"""


def state_of_sessions(pooler):
    """Holds all of the pooler's sessions at once, so that each is read."""
    with ExitStack() as held:
        sessions = [held.enter_context(sql.session(pooler, DATABASE)) for _ in range(SESSIONS)]
        state = {fact for session in sessions for (fact,) in session.run(f"begin; {STATE}")}
        for session in sessions:
            session.run("commit")
    return state


class TestPooler:
    @pytest.fixture(autouse=True)
    def begin(self, site, scratch):
        self.site, self.folder = site, scratch()
        self.versions = site.rows(VERSIONS)

    @contextmanager
    def pooler(self, pooling):
        with pgbouncer.running(pgbouncer.find(), self.site.server, self.folder, pooling) as port:
            pooler = self.site.server | {"port": port}
            self.site.variables["DATABASE_URL"] = postgres.url(pooler, DATABASE)
            self.site.configure_django(f'HOST="127.0.0.1", PORT={port}')
            yield pooler

    @contextmanager
    def unchanged_sessions(self, pooling=LENIENT):
        with self.pooler(TRANSACTION_MODE + pooling) as pooler:
            before = state_of_sessions(pooler)
            yield pooler
            assert state_of_sessions(pooler) - before == set()

    def succeed(self, *command, **variables):
        ended = self.site.run(*command, **variables)
        assert ended.returncode == 0, ended.stderr
        return ended.stdout

    def uninstall(self):
        roles = ", ".join(role for (role,) in self.site.rows("select rolname from pg_roles where rolname ~ '^tailcar_'"))
        self.site.rows(f"drop schema tailcar_outbox cascade; drop role {roles}")

    def restore(self, program):
        """The upgrade from this release builds several indexes."""
        self.uninstall()
        stored.restore(Release("5aa0d68"), program, self.site.server)

    @contextmanager
    def waiting_index_build(self):
        """Yields the migrator, the session for whose snapshot its build waits, and the build's server process."""
        self.restore("bank")
        with self.unchanged_sessions(), sql.session(self.site.server, DATABASE) as snapshot, ExitStack() as migrator:
            snapshot.run("begin isolation level repeatable read; select 1")
            migrator.enter_context(self.site.start("tailcar", "migrate"))
            [[builder]] = until(lambda: self.site.rows(BLOCKED))
            yield migrator, snapshot, builder

    @pytest.mark.parametrize("pooling", POOLINGS.values(), ids=POOLINGS)
    def test_three_migrators_at_once_apply_each_migration_once(self, pooling):
        self.restore("ledger")

        with self.unchanged_sessions(pooling), ThreadPoolExecutor() as threads:
            said = "".join(threads.map(lambda _: self.succeed("tailcar", "migrate"), range(3)))

        applied = re.findall("applied .*", said)
        assert (sorted(applied), self.site.rows(VERSIONS)) == (sorted(set(applied)), self.versions)
        assert "applied 0096 worker sends events" in applied

    def test_index_build_blocks_no_writer_and_outlives_its_migrator(self):
        with self.waiting_index_build() as (first, snapshot, _):
            self.site.rows("set lock_timeout = '5s'; update tailcar_outbox.tailcar_turn set state = state")
            first.close()
            with self.site.start("tailcar", "migrate") as log:
                until(lambda: "waiting for an index build" in log.read_text())
                snapshot.run("commit")
                until(lambda: "is up to date" in log.read_text())

        assert (self.site.rows(VERSIONS), self.site.rows(INVALID)) == (self.versions, [])

    def test_index_whose_build_was_cancelled_is_built_again(self):
        with self.waiting_index_build() as (_, snapshot, builder):
            self.site.rows(f"select pg_cancel_backend({builder})")
            until(lambda: not self.site.rows(BLOCKED))
            snapshot.run("commit")
            assert self.site.rows(INVALID)

            self.succeed("tailcar", "migrate")

        assert (self.site.rows(VERSIONS), self.site.rows(INVALID)) == (self.versions, [])

    def test_index_build_in_a_pool_of_one_is_refused_before_any_change_and_works_in_a_larger_one(self):
        self.restore("bank")
        before = self.site.rows(VERSIONS)

        with self.pooler("pool_mode = transaction\ndefault_pool_size = 1"):
            refused = self.site.run("tailcar", "migrate")

        assert "migration 0062" in refused.stderr and "over a direct connection" in refused.stderr
        assert (refused.returncode, self.site.rows(VERSIONS)) == (2, before)

        with self.pooler("pool_mode = transaction\ndefault_pool_size = 2"):
            self.succeed("tailcar", "migrate")

        assert self.site.rows(VERSIONS) == self.versions

    @pytest.mark.parametrize("size", [1, 2])
    def test_index_on_a_table_with_rows_is_built_in_session_mode(self, size):
        self.restore("bank")

        with self.pooler(f"default_pool_size = {size}"):
            self.succeed("tailcar", "migrate")

        assert self.site.rows(VERSIONS) == self.versions

    @pytest.mark.parametrize("pooling", ["", TRANSACTION_MODE], ids=["session", "transaction"])
    def test_installing_and_status_need_no_setting_of_the_pooler(self, pooling):
        self.uninstall()
        with self.pooler(pooling):
            self.succeed("tailcar", "migrate")
            self.succeed("tailcar", "--database", "status")

    @pytest.mark.parametrize("tool", [("manage.py", "migrate"), ("-c", ALEMBIC)], ids=["django", "alembic"])
    def test_table_of_the_same_deploy_stays_in_the_services_schema(self, tool):
        self.restore("ledger")

        with self.unchanged_sessions() as pooler:
            self.succeed("python", *tool)
            sql.execute(pooler, "create table invoice ()", DATABASE)

        assert (self.site.rows("table public.invoice"), self.site.rows(VERSIONS)) == ([], self.versions)

    def test_outbox_beside_the_services_tables_is_moved_and_upgraded(self):
        self.restore("market")

        with self.unchanged_sessions():
            assert "applied 0062" in self.succeed("tailcar", "migrate")

    def test_build_says_how_to_find_the_report_that_it_waits_for_and_leaves_the_last_release_installed(self):
        self.uninstall()
        stored.restore(Release("d93f44a0"), "imports", self.site.server)
        installed = self.site.rows(revision := "select tailcar_outbox.tailcar_revision()")

        with self.unchanged_sessions(), sql.session(self.site.server, DATABASE) as report:
            [[process]] = report.run("begin isolation level repeatable read; select pg_backend_pid()")
            with self.site.start("tailcar", "migrate") as log:
                advice = until(lambda: re.search("still building .* `(.*)`", log.read_text()))
                assert (self.site.rows(advice[1]), self.site.rows(revision)) == ([[process]], installed)
                report.run("commit")
                until(lambda: "is up to date" in log.read_text())

    def test_second_migrator_says_that_it_waits_and_finishes_once_the_first_is_killed(self):
        self.restore("ledger")

        with self.unchanged_sessions(), sql.session(self.site.server, DATABASE) as reader, ExitStack() as first:
            reader.run("begin; table tailcar_outbox.tailcar_job_type")
            first.enter_context(self.site.start("tailcar", "migrate"))
            [[holder]] = until(lambda: self.site.rows(f"{BLOCKED} and wait_event = 'relation'"))
            with self.site.start("tailcar", "migrate") as log:
                until(lambda: f"waiting for another migrator (backend process {holder})." in log.read_text())
                first.close()
                reader.run("commit")
                until(lambda: "is up to date" in log.read_text())

        assert self.site.rows(VERSIONS) == self.versions

    @pytest.mark.parametrize("host", [("orders",), ("tailcar", "run", "jobs")], ids=["rust", "python"])
    def test_local_run_that_a_pooler_rejects_starts_after_following_its_advice(self, host):
        with self.pooler(TRANSACTION_MODE):
            advice = self.site.run(*host).stderr
        settings = "\n".join([TRANSACTION_MODE, *re.findall(r"set `(.*?)` in pgbouncer", advice)])
        variables = dict(re.findall(r"set (\w+)=(\w+)", advice))
        assert settings != TRANSACTION_MODE or variables, advice

        with self.pooler(settings), self.site.start(*host, **variables) as log:
            assert self.site.get(log)[0] == 200

    def test_local_run_in_rust_applies_its_own_migrations(self):
        with self.unchanged_sessions(), self.site.start("orders") as log:
            assert self.site.get(log)[0] == 200

        assert self.site.rows("select count(*) from public._sqlx_migrations") == [[2]]

    @pytest.mark.parametrize("request_type", ["Create", "Update"])
    def test_stacks_migrator_installs_and_upgrades_and_leaves_nothing(self, request_type: str) -> None:
        if request_type == "Create":
            self.uninstall()
        else:
            self.restore("bank")
        # The template always tells the migrator that there is no pooler, even if DatabaseHost is one.
        settings = {"TAILCAR_FUNCTION": "migrator", "DATABASE_POOLER": "none"}
        request = {"RequestType": request_type, "StackId": "stack", "RequestId": "one", "LogicalResourceId": "Schema"}

        with self.unchanged_sessions() as pooler:
            url, log = postgres.url(pooler, DATABASE), self.folder / "migrator.log"
            with closing(Function(cargo_build.program("orders"), url, settings, log=log)) as migrator:
                response = migrator.invoke(request | {"ResponseURL": f"http://{serve(lambda *_: ({}, b''))}"})

        assert (response["Status"], response["Reason"], self.site.rows(VERSIONS)) == ("SUCCESS", "", self.versions)
        assert self.site.rows("table public.purchase") == []

    @pytest.mark.parametrize("host", ["worker --processes=1", "worker --processes=1 --threads=2", "run"])
    def test_host_that_is_killed_and_an_operators_commands_leave_nothing(self, host):
        with self.unchanged_sessions(), self.site.start("python", "manage.py", "tailcar", *host.split()):
            self.site.run_tasks("pooled")
            for command in ("status", "jobs", "pause default --minutes=5 --why=test", "resume default --why=test", "migrate"):
                self.succeed("tailcar", "--database", *command.split())

    def test_consumer_in_lambda_leaves_no_idle_timeout_even_in_a_pooler_that_it_does_not_know_of(self):
        function = {"TAILCAR_APP": "jobs:pipeline", "TAILCAR_FUNCTION": "default-consumer"}
        self.site.enqueue("atomic", "pooled")
        [[body]] = self.site.rows(
            "select tailcar_outbox.tailcar_message(1, job_type, job_id, redrive_generation) from tailcar_outbox.outbox"
        )

        with self.pooler(TRANSACTION_MODE + LENIENT) as pooler:
            self.succeed("python", "-c", INVOCATION, body, **function, LEASE_MARGIN_SECONDS="1", FUNCTION_TIMEOUT_SECONDS="45")

            self.site.finish("pooled")
            assert {fact for fact in state_of_sessions(pooler) if "idle_session" in fact} == {"idle_session_timeout = 0"}
