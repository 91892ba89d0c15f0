"""The release's programs in Python on today's library, and the release's library on today's schema."""

import os
import shutil
import subprocess

import griffe
import pytest

from e2e.support import pages
from e2e.support.programs import ALL_DONE, run_until
from e2e.support.release import WITH_PYTHON, WITH_PYTHON_WORKERS
from tools.stack import postgres
from tools.stack.python import environment

from .workspace import TODAY, released

pytestmark = pytest.mark.releases(*WITH_PYTHON)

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
    def __init__(self, folder, servers, library, command):
        command.build("tailcar")
        variables = environment.variables() | servers.variables
        variables |= {
            "PATH": os.pathsep.join([str(command.program("tailcar").parent), variables["PATH"]]),
            "PYTHONPATH": str(library.root / "python/src"),
            "TAILCAR_PORT": "0",
            "TEST_DATABASE_URL": postgres.ensure_database(servers.now["postgres"], "shop_test"),
        }
        self.folder, self.rows, self.options = folder, servers.rows, {"cwd": folder, "env": variables}

    def run(self, *command):
        subprocess.check_call(command, **self.options)

    def work(self, module, command="run"):
        return run_until(lambda: self.rows(ALL_DONE), ["tailcar", command, module], **self.options)


@pytest.fixture(params=[pytest.param("new-schema", marks=pytest.mark.slow), "new-command", "new-library"])
def project(request, tmp_path, servers, release):
    """A project after each step of its upgrade. Only the first step has to build the release's command."""
    old = released(release)
    library, command = {"new-schema": (old, old), "new-command": (old, TODAY), "new-library": (TODAY, TODAY)}[request.param]
    project = Project(tmp_path, servers, library, command)
    for workspace in (command, TODAY):
        workspace.build("tailcar")
        project.run(workspace.program("tailcar"), "migrate")
    return project


def write_tutorial(folder, root):
    """Releases differ in which of these pages has which file."""
    for page in ("python.md", "python-tutorial.md"):
        pages.write(folder, pages.files(root / "docs" / page))


def test_first_job_and_tutorial_run_their_jobs_and_pass_their_test(project, release):
    write_tutorial(project.folder, release.source())

    project.run("python", "welcome.py")
    assert "Welcome, user 17!" in project.work("welcome")
    project.run("python", "-c", SIGN_UP)
    assert "Dear user 1" in project.work("shop.jobs")

    assert project.rows("select cents from account") == [[500]]
    project.run("pytest", "-p", "tailcar.testing", "test_jobs.py")


def test_django_example_runs_its_jobs(project, release):
    shutil.copytree(release.source() / "python/example", project.folder, dirs_exist_ok=True)
    project.run("python", "manage.py", "migrate")
    project.run("python", "manage.py", "shell", "--command", ORDER)

    assert "To: buyer@example.com" in project.work("shop.pipeline" if release in WITH_PYTHON_WORKERS else "worker")
    assert project.rows("select order_id from shop_receipt") == [[1]]


@pytest.mark.releases(*WITH_PYTHON_WORKERS)
def test_django_service_passes_its_test_and_runs_the_tasks_that_each_library_has_enqueued(project, old):
    shutil.copytree(old.root / "python/example", project.folder, dirs_exist_ok=True)
    files = pages.files(old.root / "docs/django.md")
    files["shop/tasks.py"] = files["shop/tasks.py"].replace("from django.tasks", "from django_tasks")  # for Django 5
    pages.write(project.folder, files | {"shop/settings.py": (project.folder / "shop/settings.py").read_text() + TASKS})
    project.run("python", "manage.py", "migrate")
    for library in (old, TODAY):
        project.run("env", f"PYTHONPATH={library.root}/python/src", "python", "manage.py", "shell", "--command", ENQUEUE_TASK)

    assert project.work("shop.pipeline", "worker").count("To: buyer@example.com") == 2
    assert project.rows("select order_id from shop_receipt order by 1") == [[1], [2]]
    project.run("python", "manage.py", "test", "shop.tests.Receipts")


def test_template_that_the_release_wrote_is_updated_in_place(tmp_path, servers, old):
    write_tutorial(tmp_path, old.root)
    Project(tmp_path, servers, old, old).run("tailcar", "init", "welcome", "--stack=shop-jobs")
    upgraded = Project(tmp_path, servers, TODAY, TODAY)

    upgraded.run("tailcar", "init")

    upgraded.run("tailcar", "init", "--check")
    assert "Handler: tailcar.function.handler" in (tmp_path / "template.yaml").read_text()


@pytest.mark.every_release
def test_library_keeps_its_public_names_and_their_parameters(release):
    roots = (release.source(), TODAY.root)
    before, after = (griffe.load("tailcar", search_paths=[root / "python/src"], resolve_aliases=True) for root in roots)
    assert "key" in before["JobType.enqueue"].parameters
    # The value of an attribute is the source text that computes it.
    breaks = [
        each for each in griffe.find_breaking_changes(before, after) if each.kind != griffe.BreakageKind.ATTRIBUTE_CHANGED_VALUE
    ]
    assert [each.explain() for each in breaks] == []
