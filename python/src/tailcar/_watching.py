"""Installs the safeguards in the libraries that the service has imported, whichever driver its pipeline has."""

import sys
import threading

from ._guards.owner import watch_threads
from ._running.attempt import Tracker


def watch_libraries() -> Tracker | None:
    """Call it before each attempt, since a handler may import an ORM. Returns what keeps track of SQLAlchemy's sessions."""
    watch_threads()
    if "django.db" in sys.modules:
        from ._django.strays import watch_connections

        watch_connections(threading.get_ident())
    if "sqlalchemy.orm" not in sys.modules or sys.modules["sqlalchemy"].__version__.startswith("1."):
        return None
    from ._sqlalchemy.job_sessions import JobSessions

    return JobSessions
