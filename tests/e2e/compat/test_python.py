"""The last release's programs in Python on today's library."""

import shutil
import subprocess

import griffe
import pytest

from e2e.support import pages
from e2e.support.programs import ALL_DONE, run_until
from e2e.support.release import CHANGELOG, LAST
from tools.stack import postgres
from tools.stack.python import environment

from . import stored
from .workspace import TODAY

SIGN_UP = """
import asyncio, sqlalchemy
from shop import models, web
models.Base.metadata.create_all(sqlalchemy.create_engine(web.engine.url))
asyncio.run(web.sign_up())
"""
ORDER = "from django.test import Client; Client(SERVER_NAME='localhost').post('/orders', {'email': 'buyer@example.com'})"
TASKS = "TASKS = {'default': {'BACKEND': 'tailcar.django.tasks.Backend', 'QUEUES': ['default', 'mail']}}"
ENQUEUE_TASK = "from shop.tasks import *; write_receipt.enqueue(Order.objects.create(email='buyer@example.com').pk)"


class Project:
    def __init__(self, folder, servers):
        TODAY.build("tailcar")
        variables = environment.variables() | servers.variables
        variables |= {
            "TAILCAR_PORT": "0",
            "TEST_DATABASE_URL": postgres.ensure_database(servers.now["postgres"], "shop_test"),
        }
        self.folder, self.rows, self.options = folder, servers.rows, {"cwd": folder, "env": variables}

    def run(self, *command):
        subprocess.check_call(command, **self.options)

    def work(self, module, command="run"):
        return run_until(lambda: self.rows(ALL_DONE), ["tailcar", command, module], **self.options)


@pytest.fixture
def project(tmp_path, servers):
    project = Project(tmp_path, servers)
    project.run("tailcar", "migrate")
    return project


def write_tutorial(folder):
    for page in ("python.md", "python-tutorial.md"):
        pages.write(folder, pages.files(LAST.source() / "docs" / page))


def test_first_job_and_tutorial_run_their_jobs_and_pass_their_test(project):
    write_tutorial(project.folder)

    project.run("python", "welcome.py")
    assert "Welcome, user 17!" in project.work("welcome")
    project.run("python", "-c", SIGN_UP)
    assert "Dear user 1" in project.work("shop.jobs")

    assert project.rows("select cents from account") == [[500]]
    project.run("pytest", "-p", "tailcar.testing", "test_jobs.py")


def test_django_example_runs_its_jobs(project):
    shutil.copytree(LAST.source() / "python/example", project.folder, dirs_exist_ok=True)
    project.run("python", "manage.py", "migrate")
    project.run("python", "manage.py", "shell", "--command", ORDER)

    assert "To: buyer@example.com" in project.work("shop.pipeline")
    assert project.rows("select order_id from shop_receipt") == [[1]]


@pytest.mark.slow
def test_django_service_passes_its_test_and_runs_its_tasks(project):
    shutil.copytree(LAST.source() / "python/example", project.folder, dirs_exist_ok=True)
    files = pages.files(LAST.source() / "docs/django.md")
    files["shop/tasks.py"] = files["shop/tasks.py"].replace("from django.tasks", "from django_tasks")  # for Django 5
    pages.write(project.folder, files | {"shop/settings.py": (project.folder / "shop/settings.py").read_text() + TASKS})
    project.run("python", "manage.py", "migrate")
    project.run("python", "manage.py", "shell", "--command", ENQUEUE_TASK)

    assert project.work("shop.pipeline", "worker").count("To: buyer@example.com") == 1
    assert project.rows("select order_id from shop_receipt order by 1") == [[1]]
    project.run("python", "manage.py", "test", "shop.tests.Receipts")


def test_template_that_the_release_wrote_is_updated_in_place(project):
    write_tutorial(project.folder)
    (project.folder / "template.yaml").write_text(stored.template(LAST, "python"))

    project.run("tailcar", "init", "welcome", "--stack=shop-jobs")

    project.run("tailcar", "init", "--check")
    assert "Handler: tailcar.function.handler" in (project.folder / "template.yaml").read_text()


def test_library_keeps_its_public_names_and_their_parameters():
    roots = (LAST.source(), TODAY.root)
    before, after = (griffe.load("tailcar", search_paths=[root / "python/src"], resolve_aliases=True) for root in roots)
    assert "key" in before["JobType.enqueue"].parameters
    assert [each.explain() for each in griffe.find_breaking_changes(before, after) if not is_allowed(each)] == []


def is_allowed(change):
    match change.kind:
        case griffe.BreakageKind.PARAMETER_CHANGED_DEFAULT:
            return f"default of `{change.old_value.name.lstrip('_')}`" in CHANGELOG
        case griffe.BreakageKind.CLASS_REMOVED_BASE:
            return all("._" in base.canonical_path for base in change.old_value)
    # The value of an attribute is the source text that computes it.
    return change.kind == griffe.BreakageKind.ATTRIBUTE_CHANGED_VALUE
