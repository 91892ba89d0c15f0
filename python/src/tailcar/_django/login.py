"""Finds out how Django logs in, for the command `tailcar` and for connections that bypass Django.

The login is read from an open connection, because the settings do not always contain it: they may name a libpq service, a password
file or several hosts, and a database backend may fetch tokens.
"""

import hashlib
from contextlib import closing
from typing import Any
from urllib.parse import quote, urlencode

from django.db import connections

from .._connections.login import DEFAULTS, Fetch
from .._libpq import first_row

# These libpq parameters are copied from Django's connection into the URL for the `tailcar` executable, so that it verifies the
# server no less than Django does.
PASSED = (
    *("sslmode", "sslrootcert", "sslcrl", "sslcrldir", "sslcert", "sslkey", "ssl_min_protocol_version"),
    *("channel_binding", "gssencmode", "require_auth", "options"),
)


def url_of(database: Any, application_name: str = "") -> str:
    [role] = first_row(database.cursor(), "select current_setting('role')")
    info = database.connection.info
    given = info.get_parameters() if hasattr(info, "get_parameters") else info.dsn_parameters
    login = address_and_user(info) | {name: given.get(name) for name in PASSED} | {"application_name": application_name}
    # Name even the default mode. The executable reads no service file, and so refuses to guess the mode while PGSERVICE is set.
    login["sslmode"] = login["sslmode"] or "prefer"
    if role != "none":
        escaped = role.replace("\\", "\\\\").replace(" ", "\\ ")
        login["options"] = f"{login['options'] or ''} -c role={escaped}"
    return "postgres://?" + urlencode({name: value for name, value in login.items() if value}, quote_via=quote)


def login_fetcher(alias: str) -> Fetch:
    """Returns a function that finds out where and as whom Django would log in now.

    That function opens a connection of its own, and sends none of Django's signals.
    """
    copy = direct_copy(connections[alias])

    def ask() -> dict[str, str]:
        with closing(copy.get_new_connection(copy.get_connection_params())) as raw:
            return address_and_user(raw.info)

    return ask


def direct_copy(database: Any) -> Any:
    """Returns another instance of the database's backend, which has the same settings but no pool."""
    return type(database)({**database.settings_dict, "OPTIONS": direct_options(database)}, database.alias)


def direct_options(database: Any) -> dict[str, Any]:
    """Returns the database's OPTIONS without `pool`, since a pooled connection may have been opened with an older login."""
    options = {name: value for name, value in database.settings_dict["OPTIONS"].items() if name != "pool"}
    # Without a timeout, libpq would wait minutes for a database host that has vanished before it tries the next host.
    return {"connect_timeout": DEFAULTS["connect_timeout"]} | options


def digest_of_settings(database: Any) -> str:
    """Returns a hash of the login in Django's settings.

    A process reads the settings only once. `tailcar worker` compares the hash from a new process with the earlier one, and replaces
    its running processes if they differ.
    """
    settings = [database.settings_dict[name] for name in ("NAME", "USER", "PASSWORD", "HOST", "PORT")]
    return hashlib.sha256(repr(settings).encode()).hexdigest()


def address_and_user(info: Any) -> dict[str, str]:
    return {name: str(getattr(info, name) or "") for name in ("host", "port", "dbname", "user", "password")}
