"""Runs the Django tests on Django 6 without django-tasks, and then tries each release of that package on Django 5 and 6."""

import os
from pathlib import Path

from tools.stack import conda, tools
from tools.stack.paths import HOME
from tools.stack.say import step

from . import environment

HERE = Path(__file__).parent
PREFIX = HOME / "django-6"
# Of these files, the tests run that have "django" in their name, their parameters or their file's name.
OTHERS = ("any_handler", "async", "connections", "fence", "sessions", "versions")
FILES = sorted(str(file) for name in ("django*", *OTHERS) for file in environment.LIBRARY.glob(f"tests/test_{name}.py"))
LOG = HOME / "logs/pip-django-6.log"


def test(database_url: str, arguments: list[str]) -> int:
    programs = conda.install("python=3.13", PREFIX, "skip this test")
    with step("Installing Django 6 and the releases of django-tasks"):
        tools.install(["--no-deps", "-r", HERE / "requirements-django-6.txt"], LOG, PREFIX)
        pins = [line for line in (HERE / "django-tasks.txt").read_text().splitlines() if not line.startswith("#")]
        variables = {"DATABASE_URL": database_url, "DJANGO_TASKS_RELEASES": os.pathsep.join(map(_install_release, pins))}
    path = os.pathsep.join([str(programs), environment.variables()["PATH"]])
    on_6 = environment.pytest([*FILES, "-k", "django", *arguments], VIRTUAL_ENV=str(PREFIX), PATH=path, **variables)
    return on_6 or environment.pytest(["tests/test_django_releases.py"], **variables)


def _install_release(pin: str) -> str:
    """Returns the folder, which has the version as its name."""
    folder = HOME / "django-tasks" / pin.split()[0].partition("==")[2]
    if not (folder / "django_tasks").exists():
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "pin.txt").write_text(pin)
        tools.install(["--no-deps", "--target", folder, "-r", folder / "pin.txt"], LOG, PREFIX)
    return str(folder)
