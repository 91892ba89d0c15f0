"""What a consumer or a worker's process sets in its database sessions. `make test-e2e ONLY=python` tries a real pgbouncer."""

import json
from contextlib import closing

import pooler
import pytest
from subject import Outbox, until
from tailcar._connections import session_settings as _session_settings
from tailcar._connections.database import Database
from tailcar._connections.driver import Psycopg
from tailcar._connections.login import Login
from task_hosts import Tasks


def test_server_ends_the_connection_of_a_frozen_consumer_and_its_next_statement_works(
    outbox: Outbox, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_session_settings, "IDLE_MARGIN_SECONDS", 0)
    monkeypatch.setenv("TAILCAR_FUNCTION", "work-consumer")
    monkeypatch.setenv("FUNCTION_TIMEOUT_SECONDS", "0.3")
    with closing(Database(Psycopg(), Login({"DATABASE_URL": outbox.url}).parameters)) as database:
        [first] = database.call("select pg_backend_pid()", (), patience=10)

        until(lambda: outbox.value(f"select count(*) = 0 from pg_stat_activity where pid = {first}"))

        assert database.call("select pg_backend_pid()", (), patience=10)[0] != first


@pytest.mark.parametrize("tasks", ["lambda"], indirect=True)
def test_idle_timeout_outlasts_the_longest_handler(tasks: Tasks) -> None:
    for name in ("plain", "atomic"):
        tasks.add(name, "write(sql('show idle_session_timeout'))")

    tasks.run(FUNCTION_TIMEOUT_SECONDS="45", DATABASE=json.dumps({"CONN_MAX_AGE": 600}))

    assert tasks.rows() == ["50s", "50s"]


@pytest.mark.parametrize("tasks", ["worker"], indirect=True)
def test_behind_a_pooler_only_a_transaction_has_its_client_checked(tasks: Tasks, outbox: Outbox) -> None:
    for name in ("plain", "atomic"):
        tasks.add(name, "write(sql('show client_connection_check_interval'))")

    with pooler.in_front_of(outbox.url) as url:
        tasks.run(DATABASE_URL=url)

    assert tasks.rows() == ["0", "1s"]
