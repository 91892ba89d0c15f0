"""Passes Django's setup from `manage.py tailcar` to the Python processes that the command `tailcar` starts.

`variables` puts the setup, called the *handover*, into the command's environment. Each new process inherits the handover and calls
`set_up_django`. That usually *replays* manage.py: it runs the script again, up to the point where the command would start.
"""

import json
import os
import runpy
import sys
import threading
from typing import Any

import django
from django.apps import apps
from django.db import OperationalError, connections

from .._command import HANDOVER
from .login import digest_of_settings, direct_options, url_of

_replaying = threading.Event()


def variables(url: str, database: Any, *, replays: bool, preloads_by_default: bool) -> dict[str, str]:
    main = sys.modules["__main__"]
    script = {"module": main.__spec__ and main.__spec__.name, "file": getattr(main, "__file__", None), "argv": sys.argv}
    replays = replays and bool(script["file"])
    handover = {
        # The command itself reads `python` and `settings`. The other keys are for the processes that it starts.
        "python": sys.executable,
        # Without a digest, the command never asks Django for a newer login. Only a replay of the script is sure to reach the same
        # database, since a caller of `call_command`, such as a test, may have chosen another database.
        "settings": digest_of_settings(database) if replays else None,
        "path": list(map(str, sys.path)),
        "script": script if replays else None,
        "preloads_by_default": preloads_by_default,
        "own_url": os.environ.get("DATABASE_URL"),
    }
    return {"DATABASE_URL": url, HANDOVER: json.dumps(handover)}


def set_up_django() -> tuple[str, bool]:
    """Sets Django up from the handover. Returns the command's database URL, and whether Django can be asked for a newer login.

    Afterwards DATABASE_URL has the value that the service had given it, since the service's settings may read that variable.
    """
    handover, url = json.loads(os.environ.pop(HANDOVER)), os.environ.pop("DATABASE_URL")
    if handover["own_url"] is not None:
        os.environ["DATABASE_URL"] = handover["own_url"]
    sys.path[:] = handover["path"]
    if handover["script"]:
        _replay(handover["script"])
    if not apps.ready:
        django.setup()
    return url, bool(handover["settings"])


def current_login() -> dict[str, str]:
    """Returns Django's current login, or the error with which Django fails to connect.

    When the command's own login has stopped working, it starts a new process that calls this function.
    """
    set_up_django()

    from .project import outbox_alias

    database = connections[outbox_alias()]
    database.settings_dict["OPTIONS"] = direct_options(database)
    try:
        return {"url": url_of(database), "settings": digest_of_settings(database)}
    except OperationalError as error:
        return {"error": str(error)}


def is_replaying() -> bool:
    return _replaying.is_set()


def _replay(script: dict[str, Any]) -> None:
    """Runs manage.py again, up to the point where it would start the command.

    The script may do setup that tasks need, such as patching libraries or installing the importer of django-configurations.
    """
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
