"""Finds the user's pipeline by its name."""

import importlib
from typing import Any

from ._errors import Error
from ._libpq import libpq
from ._pipeline import Pipeline


def load(app: str) -> Pipeline[Any]:
    """`app` is `MODULE:NAME`."""
    module, _, name = app.partition(":")
    pipeline = getattr(importlib.import_module(module), name, None)
    if not isinstance(pipeline, Pipeline):
        raise Error(f"the module {module} has no tailcar.Pipeline called {name}")
    if pipeline._handlers:
        libpq()
    return pipeline
