"""Tasks that are declared with a release of django-tasks. DJANGO_TASKS_RELEASES has a folder for each, the oldest first."""

import os

import pytest

TOO_OLD, *SUPPORTED = os.environ.get("DJANGO_TASKS_RELEASES", "").split(os.pathsep)
pytestmark = pytest.mark.skipif(not SUPPORTED, reason="needs other packages: `make test-e2e ONLY=python` runs it")


def run_with(tasks, folder):
    return tasks.run(PYTHONPATH=f"{os.environ['PYTHONPATH']}{os.pathsep}{folder}", TASKS_FROM="django_tasks")


@pytest.mark.parametrize("folder", SUPPORTED or [""], ids=os.path.basename)
def test_task_runs_once_and_sends_the_signals_of_its_package(tasks, folder):
    tasks.add("plain", "write(context.attempt); atomic.enqueue('write(2)')", in_receiver="write(task_result.return_value)")
    tasks.add("plain", "1 / 0", in_receiver="write(task_result.status)")

    assert (run_with(tasks, folder), sorted(tasks.rows())) == (["SUCCEEDED", "DEAD"], ["1", "2", "FAILED", "value"])


def test_older_release_is_refused_by_name_before_any_claim(tasks):
    tasks.add("plain")

    assert run_with(tasks, TOO_OLD) == ["PENDING"]
    assert "django-tasks 0.8.1 is not supported" in tasks.log()
