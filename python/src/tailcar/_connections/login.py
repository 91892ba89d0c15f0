"""Finds out where PostgreSQL is and how to log in, from the same environment variables that Tailcar's Rust code reads.

A *login* is the server's address with the user, the password and the settings for TLS. Tokens expire and passwords change, so the
login is fetched for each new connection.
"""

import json
import logging
import os
import re
import threading
import time
from collections.abc import Callable, Mapping
from functools import cache
from typing import Any
from urllib.parse import parse_qsl

from .. import _roots
from .._errors import Error
from .._libpq import libpq
from . import secret_url as _secret_url

log = logging.getLogger("tailcar")

WAYS = ("DATABASE_URL", "DATABASE_SECRET_ARN", "DATABASE_IAM_USER")
# The settings of a Lambda consumer's sessions. The server enforces the timeouts, so they hold even while Lambda has frozen the
# process.
SESSION_LIMITS = {"statement_timeout": "30s", "lock_timeout": "5s", "idle_in_transaction_session_timeout": "30s", "jit": "off"}
DEFAULTS = {"application_name": "tailcar", "connect_timeout": "5", "keepalives_idle": "5", "keepalives_interval": "2"}
# In Lambda, a connection fails if data that it has sent stays unacknowledged for this many milliseconds. A statement to a server
# that has vanished then fails well before the invocation ends. `tailcar worker` detects a vanished server with the module
# `watchdog` instead.
IN_LAMBDA = {"tcp_user_timeout": "5000"}
# For how many seconds a login that was read from Secrets Manager is reused before the secret is read again. A process may connect
# for each request or job, and Secrets Manager charges for each call.
SECRET_SECONDS = 30.0
# The values of `sslmode` from the weakest to the strictest, and the other words that drivers accept for `ssl`.
SSL_MODES = ("disable", "allow", "prefer", "require", "verify-ca", "verify-full")
SSL_WORDS = dict.fromkeys(("true", "on", "1", "no-verify"), "require") | dict.fromkeys(("false", "off", "0"), "")
# As in libpq, a question mark in the password does not begin the query.
WITH_QUERY = re.compile(r"(?P<address>postgres(ql)?://([^@/]*@|(?![^@/]*@))[^?]*)\?(?P<query>.*)")

Fetch = Callable[[], dict[str, str]]


def connection_parameters() -> dict[str, Any]:
    """Returns the arguments for one call of `psycopg.connect`, from the `DATABASE_*` variables that a worker reads too.

    With `DATABASE_IAM_USER` the password is a newly signed token, so call this for each connection that your service opens.
    """
    return _login_of_service().bare(SECRET_SECONDS)


class _LimitedBySet(dict[str, str]):
    """Marks connection parameters for which the timeouts in `SESSION_LIMITS` have to be set by SQL after connecting.

    This applies to IAM logins. They may go through one of AWS's proxies, which may refuse the timeouts as startup options.
    """


class Login:
    def __init__(self, environment: Mapping[str, str], ask_django: Fetch | None = None) -> None:
        """Reads the login's settings from `environment`.

        Under `manage.py`, DATABASE_URL holds a copy of Django's login, which may become outdated. `ask_django` then returns the
        current address, user and password, which override those in the URL.
        """
        self._variables = {name: value for name, value in environment.items() if value}
        if sum(way in self._variables for way in WAYS) != 1:
            raise Error(f"exactly one of {', '.join(WAYS)} must be set")
        self._ask_django = ask_django
        self._secret: dict[str, str] | None = None
        self._secret_read_at = 0.0
        # Create the AWS client now, since that is slow. Lambda gives a function a whole core while it starts, but only a share of a
        # core during an invocation.
        if "DATABASE_URL" not in self._variables:
            _client("secretsmanager" if "DATABASE_SECRET_ARN" in self._variables else "rds")

    def can_change(self) -> bool:
        return "DATABASE_URL" not in self._variables or self._ask_django is not None

    def fetch(self) -> dict[str, str]:
        """Returns libpq's parameters for a new connection that Tailcar opens: the login, and Tailcar's defaults."""
        return DEFAULTS | self.bare(SECRET_SECONDS)

    def bare(self, secret_seconds: float) -> dict[str, str]:
        """Returns the login without Tailcar's defaults and limits: the address, the user, the password and the settings for TLS.

        Credentials from Secrets Manager are cached, and read again if they were last read at least `secret_seconds` ago.
        """
        variables = self._variables
        if "DATABASE_URL" in variables:
            found = of_url(variables["DATABASE_URL"]) | (self._ask_django() if self._ask_django else {})
            return found | (self._tls() if "DATABASE_TLS" in variables else {})
        if "DATABASE_SECRET_ARN" in variables:
            return self._tls() | self._read_secret(secret_seconds) | self._address()
        return self._tls() | self._with_token({"user": variables["DATABASE_IAM_USER"], "port": "5432"} | self._address())

    def parameters(self) -> dict[str, str]:
        """Returns libpq's parameters for a consumer in Lambda or `tailcar run`: the login, the defaults and `SESSION_LIMITS`.

        This bypasses the cache of Secrets Manager's response. A consumer calls it only after a failure or every few minutes, and
        then needs the current password.
        """
        found = DEFAULTS | IN_LAMBDA | self.bare(secret_seconds=0)
        # A transaction pooler refuses the limits as startup options. Behind such a pooler, they are set on the database user
        # instead.
        if self._variables.get("DATABASE_POOLER") == "transaction":
            return found
        if "DATABASE_IAM_USER" in self._variables:
            return _LimitedBySet(found)
        limits = "".join(f"-c {name}={value} " for name, value in SESSION_LIMITS.items())
        return found | {"options": limits + found.get("options", "")}

    def _address(self) -> dict[str, str]:
        names = {"host": "DATABASE_HOST", "port": "DATABASE_PORT", "dbname": "DATABASE_NAME"}
        return {name: self._variables[variable] for name, variable in names.items() if variable in self._variables}

    def _tls(self) -> dict[str, str]:
        if self._variables.get("DATABASE_TLS") == "disable":
            return {"sslmode": "disable"}
        return {"sslmode": "verify-full", "sslrootcert": self._variables.get("DATABASE_TLS_ROOT") or _roots.default()}

    def _with_token(self, login: dict[str, str]) -> dict[str, str]:
        where = {"DBHostname": login["host"], "Port": int(login["port"]), "DBUsername": login["user"]}
        try:
            # Signing a token needs no network call, but renewing the AWS credentials may need one.
            return login | {"password": _client("rds").generate_db_auth_token(**where)}
        except Exception as error:
            # Raise the driver's own error, so that the failure counts as an outage of the database and costs a job no attempt.
            raise libpq().OperationalError(f"the AWS credentials are missing or have expired: {error}") from error

    def _read_secret(self, max_age: float) -> dict[str, str]:
        """Returns the login in the secret, which is read again once the last read is `max_age` seconds old.

        While the secret cannot be read, the last password stays in use, since it is probably still right.
        """
        if self._secret and time.monotonic() - self._secret_read_at < max_age:
            return self._secret
        arn, self._secret_read_at = self._variables["DATABASE_SECRET_ARN"], time.monotonic()
        try:
            text = _client("secretsmanager").get_secret_value(SecretId=arn).get("SecretString", "")
        except Exception as error:
            if self._secret is None:
                raise Error(f"failed to get {arn} from Secrets Manager") from error
            log.warning("failed to refresh the database secret; still using the old password: %s", error)
        else:
            self._secret = _of_secret(arn, text, self._variables.get("DATABASE_NAME"))
        return self._secret


def preferring_url(variables: Mapping[str, str]) -> dict[str, str]:
    """Returns `variables` without the other ways to log in, if DATABASE_URL is set.

    Outside Lambda the URL takes precedence, since a developer may export it beside the variables for production.
    """
    ignored = set(WAYS) - {"DATABASE_URL"} if variables.get("DATABASE_URL") else set()
    return {name: value for name, value in variables.items() if name not in ignored}


def session_limits(parameters: Mapping[str, str]) -> dict[str, str]:
    """Returns the timeouts and other `SESSION_LIMITS` that `parameters` ask for, or an empty dictionary if they do not.

    If the user's database URL overrides one of these settings in its `options`, the user's value is returned.
    """
    if isinstance(parameters, _LimitedBySet):
        return SESSION_LIMITS
    options = dict(re.findall(r"(\w+)=(\S+)", parameters.get("options", "").replace("\\ ", "")))
    return {name: options[name] for name in SESSION_LIMITS} if SESSION_LIMITS.keys() <= options.keys() else {}


def of_url(url: str) -> dict[str, str]:
    """Returns libpq's parameters. asyncpg's parameter `ssl` counts as `sslmode`, and if both are given, the stricter one holds."""
    # SQLAlchemy's URLs name a driver, as in `postgresql+psycopg:`, which libpq would not understand.
    url = re.sub(r"^postgres(ql)?\+\w+:", "postgresql:", url)
    if not (parts := WITH_QUERY.fullmatch(url)):
        return _parse(url)
    pairs = parts["query"].split("&")
    found = _parse(f"{parts['address']}?" + "&".join(pair for pair in pairs if not pair.startswith("ssl=")))
    ssl = dict(parse_qsl(parts["query"])).get("ssl", "").lower().replace("_", "-")
    if not (mode := SSL_WORDS.get(ssl, ssl)):
        return found
    if mode not in SSL_MODES:
        raise Error(f"invalid ssl parameter in the database URL: expected one of {', '.join(SSL_MODES)}")
    given = found.get("sslmode") or os.environ.get("PGSSLMODE")
    return found | {"sslmode": mode} if not given or given in SSL_MODES[: SSL_MODES.index(mode)] else found


def _parse(url: str) -> dict[str, str]:
    parse = libpq().conninfo.conninfo_to_dict if libpq().__name__ == "psycopg" else libpq().extensions.parse_dsn
    try:
        return dict(parse(url))
    except libpq().Error as error:
        # Hide the driver's error, since its text may quote the password.
        unknown = re.search(r'invalid URI query parameter: "(\w+)"', str(error))
        remedy = f": remove the {unknown[1]} parameter" if unknown and "@" not in url.partition("?")[2] else ""
        raise Error(f"libpq cannot parse the database URL{remedy}") from None


def _of_secret(arn: str, text: str, database: str | None) -> dict[str, str]:
    """Parses the text of a secret, which is either a URL or JSON in the format of RDS.

    For servers other than RDS, the JSON may also have `sslmode` and `sslrootcert`.
    """
    if _secret_url.SCHEME.match(text):
        return _secret_url.parse(arn, text, database)
    try:
        secret = json.loads(text)
        found = {"user": secret["username"], "password": secret["password"]}
    except (ValueError, KeyError, TypeError):
        raise Error(f"{arn} is neither a postgres:// URL nor JSON with username and password strings") from None
    found |= {name: str(secret[name]).strip() for name in ("host", "port", "dbname") if secret.get(name)}
    if secret.get("sslmode") == "disable":
        found["sslmode"] = "disable"
    elif secret.get("sslrootcert"):
        found["sslrootcert"] = _roots.as_file(secret["sslrootcert"].encode())
    return found


@cache
def _login_of_service() -> Login:
    return Login(preferring_url(os.environ))


# This lock is held while a client is created, since boto3's default session must not create two clients at once.
_making_client = threading.Lock()


@cache
def _client(service: str) -> Any:
    try:
        # Lambda's runtime includes boto3. It is imported only here, since that is slow and a login by URL does not need it.
        import boto3
        from botocore.config import Config
    except ImportError:
        raise Error("logging in with IAM or a secret requires boto3: install it") from None

    config = Config(connect_timeout=2, read_timeout=2, retries={"total_max_attempts": 2})
    with _making_client:
        # boto3 reads only AWS_DEFAULT_REGION. Prefer AWS_REGION, as the `tailcar` command does, so that both use the same region.
        return boto3.client(service, region_name=os.environ.get("AWS_REGION") or None, config=config)


if hasattr(os, "register_at_fork"):
    # Drop the cached boto3 clients after a fork. Otherwise the processes would share the clients' connections, and read each
    # other's responses.
    os.register_at_fork(after_in_child=_client.cache_clear)
