"""The orders example on temporary servers. Its functions have a login of their own, and verify PostgreSQL's certificate."""

from collections.abc import Iterator
from contextlib import contextmanager

from tools.database.ways import switch_on_tls
from tools.stack import aws, deploy, postgres, servers, sql
from tools.stack.paths import PROJECT
from tools.stack.rehearsal.deployment import Deployment

TEMPLATE = PROJECT / "examples/orders/template.yaml"
HOST = "localhost"
ROLES = "'{relay, consumer, dead_letter, reconciler, janitor, monitor, operator, api}'::text[]"


@contextmanager
def deployed() -> Iterator[Deployment]:
    """The relay runs only when a test invokes it."""
    with servers.temporary() as (now, path):
        server = now["postgres"]
        root = switch_on_tls(server, HOST)
        owner = postgres.secret(server, servers.DATABASE) | {"host": HOST, "sslrootcert": root.read_text()}
        del owner["sslmode"]
        now["database_secret"] = aws.keep_secret(now, "owner", owner)
        # As the manual has it: the first deploy creates the roles, of which the functions' user then becomes a member.
        deploy.deploy(path.parent, now, {"Profile": "manual"}, TEMPLATE, also=["tailcar"])
        roles = f"select string_agg(tailcar_outbox.tailcar_role(component), ', ') from unnest({ROLES}) as component"
        [[members]] = sql.execute(server, roles, servers.DATABASE)
        sql.execute(server, f"create role functions login password '{server['password']}' in role {members}")
        login = aws.keep_secret(now, "functions", owner | {"username": "functions"})
        parameters = {"Profile": "manual", "FunctionSecretArn": login}
        yield Deployment(deploy.deploy(path.parent, now, parameters, TEMPLATE), path.parent)


def place(stack: Deployment, count: int) -> None:
    """Commits orders with their jobs, as a shop does that is not written in Rust."""
    stack.rows(f"""
        with placed as (insert into purchase (order_id, email, total_cents, callback_url)
                        select 'A-' || n, 'buyer' || n || '@example.com', 100 * n, 'https://shop.example/receipts'
                          from generate_series(1, {count}) as n
                        returning order_id)
        select from placed, tailcar_outbox.tailcar_enqueue_job('receipt', to_jsonb(placed), order_id)""")


def jobs(stack: Deployment) -> dict[str, int]:
    """How many there are, by destination and status."""
    return dict(stack.rows("select destination || ' ' || status, count(*) from tailcar_outbox.job group by 1"))
