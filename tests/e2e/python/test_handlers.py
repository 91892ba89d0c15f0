"""A handler's transaction is fenced with psycopg2 and SQLAlchemy 2.0 too, and behind a pooler. Django 6 works as well."""

import os
from pathlib import Path

import pytest

from e2e.support import pgbouncer
from tools.stack import cargo_build, servers, sql, tools
from tools.stack.paths import HOME
from tools.stack.python import django_6, environment

FILES = [f"tests/test_{name}.py" for name in ("any_handler", "async", "django", "failures", "fence", "sqlalchemy")]
ROLES = "do $$ begin create role shop; create role shop_login login in role shop; exception when duplicate_object then end $$"
CONNECT_QUERY = "set role shop; set work_mem = 65536; set default_transaction_isolation = serializable"


@pytest.fixture(scope="module")
def stack():
    cargo_build.build(["tailcar"], HOME / "logs/build.log")
    with servers.temporary(["postgres"]) as (now, _):
        yield now


@pytest.mark.slow
def test_with_psycopg2_and_sqlalchemy_2_0(stack):
    older = HOME / "python-older"
    tools.ensure(older, Path(__file__).with_name("requirements.txt"), "Installing SQLAlchemy 2.0")
    [packages] = older.glob("lib/python*/site-packages")
    path = os.pathsep.join([str(environment.LIBRARY / "src"), str(packages)])

    assert environment.pytest(FILES, DATABASE_URL=stack["database_url"], LIBPQ="psycopg2", PYTHONPATH=path) == 0


@pytest.mark.slow
def test_behind_a_pooler(stack, scratch):
    with pgbouncer.running(pgbouncer.find(), stack["postgres"], scratch()) as port:
        assert environment.pytest(FILES, DATABASE_URL=stack["database_url"], POOLER_PORT=str(port)) == 0


def run_pooler_cases(stack, scratch, *arguments, **variables):
    """The transaction pooler takes its server connections in turn, so a client's next statement always meets another."""
    sql.execute(stack["postgres"], ROLES)
    in_turn = "pool_mode = transaction\ndefault_pool_size = 3\nserver_round_robin = 1\nmax_prepared_statements = 500"
    with (
        pgbouncer.running(pgbouncer.find(), stack["postgres"], scratch(), in_turn, CONNECT_QUERY) as transaction,
        pgbouncer.running(pgbouncer.find(), stack["postgres"], scratch(), "pool_mode = session") as session,
    ):
        ports = {"TRANSACTION_POOLER_PORT": str(transaction), "SESSION_POOLER_PORT": str(session)}
        return environment.pytest(["tests/pooler_cases.py", *arguments], DATABASE_URL=stack["database_url"], **ports, **variables)


def test_job_leaves_nothing_to_a_poolers_other_clients_or_to_the_next_job(stack, scratch):
    assert run_pooler_cases(stack, scratch, "-m", "not slow", "--numprocesses=0") == 0


@pytest.mark.slow
@pytest.mark.parametrize("libpq", ["psycopg", "psycopg2"])
def test_no_host_changes_a_poolers_connections(stack, scratch, libpq):
    assert run_pooler_cases(stack, scratch, LIBPQ=libpq) == 0


@pytest.mark.slow
def test_with_django_6_and_each_release_of_django_tasks(stack):
    assert django_6.test(stack["database_url"], []) == 0
