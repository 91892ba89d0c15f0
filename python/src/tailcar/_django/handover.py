"""Passes Django's setup from `manage.py tailcar` to the Python processes that the command `tailcar` starts.

`variables` describes the setup as JSON, called the *handover*, in an environment variable. Each new process inherits the variable
and calls `set_up_django`. That usually *replays* manage.py: it runs the script again, but stops before `tailcar` would be started.

This module imports Django only after the replay. The script may begin with gevent's patch, which must come first.
"""

import json
import os
import runpy
import sys
import threading
from typing import Any

from .._command import HANDOVER

_replaying = threading.Event()


def variables(url: str, database: Any, *, replays: bool) -> dict[str, str]:
    from .login import digest_of_settings

    main = sys.modules["__main__"]
    script = {"module": main.__spec__ and main.__spec__.name, "file": getattr(main, "__file__", None), "argv": sys.argv}
    replays = replays and bool(script["file"])
    handover = {
        # The `tailcar` executable reads `python` and `settings`. The other keys are for the Python processes that it starts.
        "python": sys.executable,
        # This hash of the database settings also tells `tailcar` that it may get newer credentials by running manage.py again.
        # Leave it out if the script cannot be run again: a caller of `call_command`, such as a test, may have chosen a database
        # that a new process would not find in the settings.
        "settings": digest_of_settings(database) if replays else None,
        "path": list(map(str, sys.path)),
        "script": script if replays else None,
        "own_url": os.environ.get("DATABASE_URL"),
    }
    return {"DATABASE_URL": url, HANDOVER: json.dumps(handover)}


def set_up_django() -> tuple[str, bool]:
    """Sets Django up as `manage.py tailcar` has described in the environment variable `HANDOVER`.

    Returns the database URL that `manage.py tailcar` has passed on, and whether Django can be asked for newer credentials.

    Afterwards DATABASE_URL has the value that the service had given it, since the service's settings may read that variable.
    """
    handover, url = json.loads(os.environ.pop(HANDOVER)), os.environ.pop("DATABASE_URL")
    if handover["own_url"] is not None:
        os.environ["DATABASE_URL"] = handover["own_url"]
    sys.path[:] = handover["path"]
    if handover["script"]:
        _replay(handover["script"])
    import django
    from django.apps import apps

    if not apps.ready:
        django.setup()
    return url, bool(handover["settings"])


def current_login() -> dict[str, str]:
    """Returns the URL with which Django connects now and a hash of its settings, or the error with which it fails to connect.

    When the database refuses the credentials that the `tailcar` executable has, the executable starts a new process that calls this
    function.
    """
    set_up_django()

    from django.db import OperationalError, connections

    from .login import digest_of_settings, direct_options, url_of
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
    """Runs manage.py again with its original arguments. `manage.py tailcar` notices that, and returns without doing anything.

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
