"""A handler's transaction is fenced with psycopg2 and SQLAlchemy 2.0 too, and behind a pooler. Django 6 works as well."""

import os
from pathlib import Path

import pytest

from e2e.support import pgbouncer
from tools.stack import cargo_build, servers, tools
from tools.stack.paths import HOME
from tools.stack.python import django_6, environment

FILES = [f"tests/test_{name}.py" for name in ("any_handler", "async", "django", "failures", "fence", "sqlalchemy")]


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


@pytest.mark.slow
def test_with_django_6_and_each_release_of_django_tasks(stack):
    assert django_6.test(stack["database_url"], []) == 0
