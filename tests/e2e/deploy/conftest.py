import pytest

from e2e.support.certificates import switch_on_tls
from e2e.support.deployment import Deployment
from tools.stack import aws, deploy, postgres, sql
from tools.stack.servers import DATABASE

from .orders import TEMPLATE

HOST = "localhost"
ROLES = "'{relay, consumer, dead_letter, reconciler, janitor, monitor, operator, api}'::text[]"


@pytest.fixture
def template():
    return TEMPLATE


@pytest.fixture
def stack(servers, template):
    """The orders example. Its functions have a login of their own and verify the certificate; the relay runs only if invoked."""
    now = servers.now
    server = now["postgres"]
    root = switch_on_tls(server, HOST)
    owner = postgres.secret(server, DATABASE) | {"host": HOST, "sslrootcert": root.read_text()}
    del owner["sslmode"]
    now["database_secret"] = aws.keep_secret(now, "owner", owner)
    # As the manual has it: the first deploy creates the roles, of which the functions' user then becomes a member.
    deploy.deploy(servers.folder, now, {"Profile": "manual"}, template, also=["tailcar"])
    roles = f"select string_agg(tailcar_outbox.tailcar_role(component), ', ') from unnest({ROLES}) as component"
    [[members]] = sql.execute(server, roles, DATABASE)
    sql.execute(server, f"create role functions login password '{server['password']}' in role {members}")
    login = aws.keep_secret(now, "functions", owner | {"username": "functions"})
    parameters = {"Profile": "manual", "FunctionSecretArn": login}
    return Deployment(deploy.deploy(servers.folder, now, parameters, template), servers.folder)
