"""The orders example: its template, its writer, its jobs, and the command on its stack."""

import os
import subprocess

from e2e.support.deployment import Deployment
from tools.stack import cargo_build
from tools.stack.paths import PROJECT

TEMPLATE = PROJECT / "examples/orders/template.yaml"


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
    return dict(stack.rows("select destination || ' ' || status, count(*) from tailcar_outbox.jobs group by 1"))


def tailcar(stack: Deployment, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = [str(cargo_build.program("tailcar")), *arguments, "--stack=orders"]
    return subprocess.run(command, env=os.environ | stack.now["aws"], capture_output=True, text=True, check=False)
