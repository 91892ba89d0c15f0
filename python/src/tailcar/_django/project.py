"""Finds the outbox's database in Django's settings."""

from django.conf import settings
from django.db import DEFAULT_DB_ALIAS
from django.utils.module_loading import import_string


def outbox_alias() -> str:
    return next(iter(task_databases().values()), DEFAULT_DB_ALIAS)


def task_databases() -> dict[str, str]:
    """The database's alias for each of Tailcar's backends, with the default backend first."""
    backends = sorted(getattr(settings, "TASKS", {}).items(), key=lambda item: item[0] != "default")
    return {
        name: backend.get("OPTIONS", {}).get("database", DEFAULT_DB_ALIAS)
        for name, backend in backends
        if any(base.__module__ == "tailcar.django.tasks" for base in import_string(backend["BACKEND"]).__mro__)
    }
