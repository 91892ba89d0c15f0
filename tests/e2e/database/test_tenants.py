"""Runs the Rust tests that need a pgbouncer in each pool mode."""

import os
import subprocess

from e2e.support import pgbouncer
from tools.stack import servers
from tools.stack.paths import PROJECT

LENIENT = "ignore_startup_parameters = extra_float_digits,options\nmax_prepared_statements = 500\n"
IN_TURN = "pool_mode = transaction\ndefault_pool_size = 3\nserver_round_robin = 1"
TESTS = ["cargo", "test", "--test=store", "--", "--ignored", "worker::pooler::"]


def test_rust_job_leaves_nothing_to_a_poolers_other_clients_or_to_the_next_job(scratch):
    program = pgbouncer.find()
    with (
        servers.temporary(["postgres"]) as (now, _),
        pgbouncer.running(program, now["postgres"], scratch(), LENIENT + IN_TURN, "set work_mem = 65536") as transaction,
        pgbouncer.running(program, now["postgres"], scratch(), LENIENT) as session,
    ):
        ports = {"TRANSACTION_POOLER_PORT": str(transaction), "SESSION_POOLER_PORT": str(session)}
        variables = os.environ | ports | {"DATABASE_URL": now["database_url"]}
        ran = subprocess.run(TESTS, cwd=PROJECT, env=variables, stdout=subprocess.PIPE, text=True, check=False)

    assert "test result: ok. 2 passed" in ran.stdout, ran.stdout
