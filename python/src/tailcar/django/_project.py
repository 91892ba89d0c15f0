"""Builds the pipeline of a service that has only tasks, and checks the pipeline of one that has its own."""

import logging
from typing import Any

from .._django.project import outbox_alias, task_databases
from .._errors import Error
from .._pipeline import Pipeline
from . import Django

log = logging.getLogger("tailcar")


def pipeline_of_tasks() -> Pipeline[Any]:
    if not task_databases():
        raise Error('no BACKEND in TASKS is "tailcar.django.tasks.Backend": add one, or specify your pipeline')
    # Import this only here, since a service that has only typed jobs need not have a task framework installed.
    from .tasks import add_tasks

    pipeline = Pipeline(Django(outbox_alias()))
    for backend, database in task_databases().items():
        if database == outbox_alias():
            add_tasks(pipeline, backend)
        else:
            log.warning("tasks for TASKS[%r] are stored in a different database and need their own `tailcar worker`", backend)
    return pipeline


def require_same_database(pipeline: Pipeline[Any]) -> None:
    """Raises unless the pipeline uses the database whose login `manage.py` has passed on.

    With another database alias, the pipeline would connect with those credentials to the wrong database.
    """
    if isinstance(pipeline._driver, Django) and (using := pipeline._driver._using) != outbox_alias():
        raise Error(f"manage.py connects to {outbox_alias()!r}, but the pipeline uses {using!r}: run it with `tailcar` directly")
