"""Finds the command `tailcar`, which the library runs to migrate the outbox and from `manage.py`."""

import shutil
import sysconfig

HAS_PROTOCOL = "select exists (select from pg_proc where proname = 'tailcar_claim')"
# `manage.py tailcar` sets this environment variable to JSON that says how to set Django up. The `tailcar` executable and the Python
# processes that it starts read the variable.
HANDOVER = "TAILCAR_MANAGE"


def find_command() -> str | None:
    """Returns the path of the `tailcar` executable, looking first in this virtual environment and then on `PATH`."""
    return shutil.which("tailcar", path=sysconfig.get_path("scripts")) or shutil.which("tailcar")
