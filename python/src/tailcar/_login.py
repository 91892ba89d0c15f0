"""Where PostgreSQL is and how a consumer logs in. It reads the same variables as the stack's other functions."""

import importlib
import json
import logging
import re
from collections.abc import Mapping
from functools import cache
from typing import Any

from . import _roots, _secret_url
from ._errors import Error
from ._libpq import libpq

log = logging.getLogger("tailcar")

WAYS = ("DATABASE_URL", "DATABASE_SECRET_ARN", "DATABASE_IAM_USER")
# The server enforces these, also while the sandbox is frozen.
SESSION_LIMITS = {"statement_timeout": "30s", "lock_timeout": "5s", "idle_in_transaction_session_timeout": "30s", "jit": "off"}
DEFAULTS = {"application_name": "tailcar", "connect_timeout": "5", "keepalives_idle": "5", "keepalives_interval": "2"}
# So that a server which has gone without a word fails a statement well before the invocation ends. A worker has `_watchdog`.
IN_LAMBDA = {"tcp_user_timeout": "5000"}


class Login:
    def __init__(self, environment: Mapping[str, str]) -> None:
        self._variables = {name: value for name, value in environment.items() if value}
        if sum(way in self._variables for way in WAYS) != 1:
            raise Error(f"exactly one of {', '.join(WAYS)} must be set")
        self._secret: dict[str, str] | None = None
        # Lambda gives a start a whole core, and an invocation only its share.
        if "DATABASE_URL" not in self._variables:
            _client("secretsmanager" if "DATABASE_SECRET_ARN" in self._variables else "rds")

    def parameters(self) -> dict[str, str]:
        """libpq's, for one new connection."""
        variables = self._variables
        if "DATABASE_URL" in variables:
            found = of_url(variables["DATABASE_URL"]) | (self._tls() if "DATABASE_TLS" in variables else {})
        elif "DATABASE_SECRET_ARN" in variables:
            found = self._tls() | self._read_secret() | self._address()
        else:
            found = self._tls() | self._with_token({"user": variables["DATABASE_IAM_USER"], "port": "5432"} | self._address())
        # A transaction pooler refuses them. There the login user has them.
        if variables.get("DATABASE_POOLER") != "transaction":
            found["options"] = "".join(f"-c {name}={value} " for name, value in SESSION_LIMITS.items()) + found.get("options", "")
        return DEFAULTS | IN_LAMBDA | found

    def _address(self) -> dict[str, str]:
        names = {"host": "DATABASE_HOST", "port": "DATABASE_PORT", "dbname": "DATABASE_NAME"}
        return {name: self._variables[variable] for name, variable in names.items() if variable in self._variables}

    def _tls(self) -> dict[str, str]:
        if self._variables.get("DATABASE_TLS") == "disable":
            return {"sslmode": "disable"}
        return {"sslmode": "verify-full", "sslrootcert": self._variables.get("DATABASE_TLS_ROOT") or _roots.default()}

    def _with_token(self, login: dict[str, str]) -> dict[str, str]:
        # Signing it needs no call.
        token = _client("rds").generate_db_auth_token(DBHostname=login["host"], Port=int(login["port"]), DBUsername=login["user"])
        return login | {"password": token}

    def _read_secret(self) -> dict[str, str]:
        """Keeps the last password while the secret cannot be read: it is probably still right."""
        arn = self._variables["DATABASE_SECRET_ARN"]
        try:
            text = _client("secretsmanager").get_secret_value(SecretId=arn).get("SecretString", "")
        except Exception as error:
            if self._secret is None:
                raise Error(f"Secrets Manager did not return {arn}") from error
            log.warning("the database's secret was not read again; its old password stays in use: %s", error)
        else:
            self._secret = _of_secret(arn, text, self._variables.get("DATABASE_NAME"))
        return self._secret


def session_limits(parameters: Mapping[str, str]) -> dict[str, str]:
    """Those that a session is to have for good, with the values of the URL where it has any."""
    options = dict(re.findall(r"(\w+)=(\S+)", parameters.get("options", "").replace("\\ ", "")))
    return {name: options[name] for name in SESSION_LIMITS} if SESSION_LIMITS.keys() <= options.keys() else {}


def of_url(url: str) -> dict[str, str]:
    parse = (
        importlib.import_module("psycopg.conninfo").conninfo_to_dict
        if libpq().__name__ == "psycopg"
        else libpq().extensions.parse_dsn
    )
    try:
        # SQLAlchemy's URLs name a driver.
        return dict(parse(re.sub(r"^postgres(ql)?\+\w+:", "postgresql:", url)))
    except libpq().Error:
        # Its text may quote the password.
        raise Error("the database's URL is not one that libpq understands") from None


def _of_secret(arn: str, text: str, database: str | None) -> dict[str, str]:
    """A URL, or the format of RDS with `sslmode` and `sslrootcert` for other servers."""
    if _secret_url.SCHEME.match(text):
        return _secret_url.parse(arn, text, database)
    try:
        secret = json.loads(text)
        found = {"user": secret["username"], "password": secret["password"]}
    except (ValueError, KeyError, TypeError):
        raise Error(f"{arn} is neither a postgres:// URL nor JSON with the strings username and password") from None
    found |= {name: str(secret[name]).strip() for name in ("host", "port", "dbname") if secret.get(name)}
    if secret.get("sslmode") == "disable":
        found["sslmode"] = "disable"
    elif secret.get("sslrootcert"):
        found["sslrootcert"] = _roots.as_file(secret["sslrootcert"].encode())
    return found


@cache
def _client(service: str) -> Any:
    # Lambda's runtime has it. It is slow to import, and nothing else needs it.
    import boto3
    from botocore.config import Config

    return boto3.client(service, config=Config(connect_timeout=2, read_timeout=2, retries={"total_max_attempts": 2}))
