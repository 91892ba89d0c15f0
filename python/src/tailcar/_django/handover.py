"""What `manage.py tailcar` tells the processes that the command starts, so that they set Django up as it was there."""

import json
import os
import runpy
import sys
import threading
from typing import Any

import django
from django.apps import apps

from .._command import HANDOVER

_replaying = threading.Event()


def variables(url: str, *, replays: bool, preloads_by_default: bool) -> dict[str, str]:
    main = sys.modules["__main__"]
    script = {"module": main.__spec__ and main.__spec__.name, "file": getattr(main, "__file__", None), "argv": sys.argv}
    handover = {
        # The command reads this one.
        "python": sys.executable,
        "path": list(map(str, sys.path)),
        "script": script if replays and script["file"] else None,
        "preloads_by_default": preloads_by_default,
        "own_url": os.environ.get("DATABASE_URL"),
    }
    return {"DATABASE_URL": url, HANDOVER: json.dumps(handover)}


def set_up_django() -> str:
    """Returns the command's URL. DATABASE_URL is the service's own again, since its settings may read that."""
    handover, url = json.loads(os.environ.pop(HANDOVER)), os.environ.pop("DATABASE_URL")
    if handover["own_url"] is not None:
        os.environ["DATABASE_URL"] = handover["own_url"]
    sys.path[:] = handover["path"]
    if handover["script"]:
        _replay(handover["script"])
    if not apps.ready:
        django.setup()
    return url


def is_replaying() -> bool:
    return _replaying.is_set()


def _replay(script: dict[str, Any]) -> None:
    """Runs manage.py up to the command. It may patch libraries or install an importer, as that of django-configurations does."""
    sys.argv[:] = script["argv"]
    _replaying.set()
    try:
        if script["module"]:
            runpy.run_module(script["module"], run_name="__main__")
        else:
            runpy.run_path(script["file"], run_name="__main__")
    except SystemExit as ended:
        if ended.code:
            raise
    finally:
        _replaying.clear()
