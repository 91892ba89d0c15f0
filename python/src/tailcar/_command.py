"""Finds the command `tailcar`, which the library runs to migrate the outbox and from `manage.py`."""

import shutil
import sysconfig

HAS_PROTOCOL = "select exists (select from pg_proc where proname = 'tailcar_claim')"
# `manage.py tailcar` sets this environment variable to pass Django's setup on to the command and its processes.
HANDOVER = "TAILCAR_MANAGE"


def find_command() -> str | None:
    """Returns the command's path in this virtual environment, which need not be active, or else on `PATH`."""
    return shutil.which("tailcar", path=sysconfig.get_path("scripts")) or shutil.which("tailcar")
