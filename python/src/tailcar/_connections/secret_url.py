"""Parses a database URL that is stored in Secrets Manager.

The rules differ from libpq's. They match those of the Lambda function that migrates the outbox, which reads the same secret in Rust
and must reach the same database.
"""

import re
from urllib.parse import SplitResult, parse_qsl, unquote, urlsplit

from .._errors import Error

SCHEME = re.compile(r"\s*postgres(ql)?(\+[\w.+-]*)?://")
# These query parameters are refused. Ignoring them would lead to another server, login or schema than the service uses.
UNSUPPORTED = ("host", "hostaddr", "port", "dbname", "user", "password", "options", "sslcert", "sslkey")


def parse(arn: str, text: str, database: str | None) -> dict[str, str]:
    """Returns libpq's parameters. No error quotes the URL, since a mistake can move the password into any part."""
    if not (url := _split(text.strip())):
        raise Error(
            f"the URL in {arn} is not of the form postgres://user:password@host:port/database; "
            "percent-encode any / ? # or % in the password"
        )
    query = dict(parse_qsl(url.query, keep_blank_values=True))
    for name in UNSUPPORTED:
        if name in query:
            raise Error(f"the URL in {arn} has the parameter {name}, which is not allowed in a secret")
    parts = {"user": url.username, "password": url.password, "host": url.hostname, "port": url.port, "dbname": url.path.lstrip("/")}
    found = {name: unquote(str(part)) for name, part in parts.items() if part}
    if database and found.get("dbname", database) != database:
        raise Error(f"the URL in {arn} specifies a different database than DatabaseName ({database})")
    if query.get("sslmode") == "disable":
        found["sslmode"] = "disable"
    return found


def _split(text: str) -> SplitResult | None:
    """Returns `None` unless `text` has a user, a password and one TCP host, and is percent-encoded where it has to be."""
    # `urlsplit` takes a bracket in the password for the start of an IPv6 address.
    login, at, rest = text.rpartition("@")
    try:
        url = urlsplit(login.replace("[", "%5B").replace("]", "%5D") + at + rest)
        is_complete = url.username and url.password and url.hostname and url.port != 0
    except ValueError:
        return None
    has_split_password = "#" in text or "@" in url.path + url.query
    is_malformed = re.search(r"[,%]", url.hostname or "") or re.search(r"%(00|(?![\da-fA-F]{2}))", url.netloc + url.path)
    return url if is_complete and not has_split_password and not is_malformed else None
