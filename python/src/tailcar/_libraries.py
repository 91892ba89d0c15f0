"""A logging filter that keeps installed libraries quiet, while the service's own records at the level INFO are printed."""

import logging
import os
import sys
import sysconfig
from contextlib import suppress
from functools import cache
from importlib.util import find_spec
from pathlib import Path

STANDARD_LIBRARY = Path(sysconfig.get_path("stdlib"))
PACKAGE_FOLDERS = {"site-packages", "dist-packages"}


class QuietLibraries(logging.Filter):
    """Drops what libraries log at INFO, which may include URLs with tokens, unless the service has set their logger's level."""

    def __init__(self, app: str) -> None:
        super().__init__()
        if app.startswith("tailcar."):
            # The default pipeline of `manage.py tailcar` is Tailcar's own module, so take the service's package from its settings.
            app = os.environ.get("DJANGO_SETTINGS_MODULE", app)
        self._own_package = app.partition(":")[0].partition(".")[0]

    def filter(self, record: logging.LogRecord) -> bool:
        package = str(record.name).partition(".")[0]
        if record.levelno >= logging.WARNING or package == "tailcar" or _has_chosen_level(logging.getLogger(record.name)):
            return True
        # Judge by the logger's name before the calling file, since the service may log through a library such as structlog.
        return not _is_library(_location(package) or record.pathname, self._own_package)


def _has_chosen_level(logger: logging.Logger) -> bool:
    """Whether the service has set a level for `logger`. INFO on the root logger does not count, since Tailcar sets that."""
    while logger.parent and not logger.level:
        logger = logger.parent
    return logger.parent is not None or logger.level != logging.INFO


@cache
def _location(package: str) -> str | None:
    # Do not look up the names of standard modules. A service may well call its own logger "email" or "queue", which must not be
    # mistaken for the standard library's.
    with suppress(ImportError, ValueError):
        if package not in sys.stdlib_module_names and (spec := find_spec(package)):
            return spec.origin or next(iter(spec.submodule_search_locations or ()), None)
    return None


@cache
def _is_library(location: str, own_package: str) -> bool:
    """Whether the code at `location` belongs to an installed library, and not to the service.

    The folder alone cannot tell: Lambda keeps the service and its libraries in one folder, and a container image may install the
    service into site-packages. So pip's records of installed files decide where they exist.
    """
    path = Path(location)
    for entry in (path, *path.parents):
        for packages in _distributions(entry.parent):
            if entry.stem in packages:
                return own_package not in packages
    return bool(PACKAGE_FOLDERS & set(path.parts)) or path.is_relative_to(STANDARD_LIBRARY)


@cache
def _distributions(folder: Path) -> list[set[str]]:
    """The top-level packages and modules of each distribution in `folder`."""
    with suppress(OSError):
        records = (file.read_text(errors="replace").splitlines() for file in folder.glob("*.dist-info/RECORD"))
        return [{line.partition("/")[0].partition(".")[0] for line in lines} - {""} for lines in records]
    return []
