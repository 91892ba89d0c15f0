"""Imports the user's pipeline, given a name such as `shop.jobs:pipeline`."""

import importlib
import os
from typing import Any, NamedTuple

from ._command import HANDOVER
from ._connections.login import Fetch, preferring_url
from ._errors import Error
from ._libpq import libpq
from ._pipeline import Pipeline


def load(app: str) -> Pipeline[Any]:
    """Imports and returns the pipeline that `app` names in the form `MODULE:NAME`."""
    module, _, name = app.partition(":")
    pipeline = getattr(importlib.import_module(module), name, None)
    if not isinstance(pipeline, Pipeline):
        raise Error(f"module {module} has no tailcar.Pipeline named {name}")
    if pipeline._handlers:
        # This raises if no PostgreSQL driver is installed, so that the mistake shows now and not at the first job.
        libpq()
    return pipeline


class Loaded(NamedTuple):
    pipeline: Pipeline[Any]
    variables: dict[str, str]
    """The environment variables that tell this process where the database is and how to log in."""
    ask_django: Fetch | None = None
    """A function that returns the database address and credentials that Django would use now.

    It is set only if `manage.py tailcar` has started this process.
    """


def load_for_command(app: str) -> Loaded:
    """Loads the pipeline in a process that the command `tailcar` has started. Under `manage.py` it sets Django up first."""
    if HANDOVER not in os.environ:
        return Loaded(load(app), preferring_url(os.environ))
    from ._django.handover import set_up_django

    url, asks_django = set_up_django()

    from ._django.login import login_fetcher
    from ._django.project import outbox_alias
    from .django import Django, _import_project
    from .django._project import require_same_database

    # Import the Django project's views before the pipeline is built. A task is registered when its module is imported, so a task
    # that is declared beside a view would otherwise have no handler.
    _import_project()
    require_same_database(pipeline := load(app))
    if isinstance(pipeline._driver, Django):
        pipeline._driver._keeps_login = asks_django
    return Loaded(
        pipeline, preferring_url(os.environ | {"DATABASE_URL": url}), login_fetcher(outbox_alias()) if asks_django else None
    )
