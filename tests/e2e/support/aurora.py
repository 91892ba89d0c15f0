"""A stand-in for the Aurora cluster that a stack creates: TLS, only IAM tokens, and an owner who is no superuser."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from botocore.auth import SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tools.stack import sql

from . import gateway
from .servers import Servers

OWNER = "master"
"""The role behind the user postgres, since the server's own postgres is its superuser."""


@contextmanager
def cluster(servers: Servers) -> Iterator[Any]:
    """Yields the gateway, whose `root` a client has to trust."""
    server = servers.now["postgres"]
    sql.execute(server, f"create role {OWNER} login createrole createdb; create role rds_iam admin {OWNER}")
    with taking_tokens(server, servers.now["emulator"]["key"], servers.now["aws"]["AWS_REGION"]) as endpoint:
        endpoint.roles = {"postgres": OWNER}
        (servers.folder / "emulator/cluster-port").write_text(str(endpoint.port))
        yield endpoint


@contextmanager
def taking_tokens(server: dict[str, Any], key: str, region: str, seconds: float = 900) -> Iterator[Any]:
    """Yields a gateway that refuses a token after `seconds`, or if its session has ended, and refuses any startup options."""

    def accepts(user: str, token: str) -> bool:
        url = urlsplit(f"//{token}")
        query = dict(parse_qsl(url.query))
        if (url.netloc, query.get("DBUser")) != (f"{gateway.HOST}:{endpoint.port}", user):
            return False
        age = time.time() - datetime.strptime(query["X-Amz-Date"], "%Y%m%dT%H%M%S%z").timestamp()
        if age > min(seconds, int(query["X-Amz-Expires"])) or query.get("X-Amz-Security-Token") in endpoint.ended_sessions:
            return False
        # Only the account's own secret key is known here, not those of the functions' roles.
        return not query["X-Amz-Credential"].startswith(key) or query.pop("X-Amz-Signature") == signature(url.netloc, query)

    def signature(address: str, query: dict[str, str]) -> str:
        signer = SigV4QueryAuth(Credentials(key, key), "rds-db", region)
        request = AWSRequest("GET", f"https://{address}/", params=query)
        request.context["timestamp"] = query["X-Amz-Date"]
        return str(signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request))

    with gateway.before(server, accepts) as endpoint:
        endpoint.room, endpoint.takes_options, endpoint.ended_sessions = 100, False, set()
        yield endpoint
