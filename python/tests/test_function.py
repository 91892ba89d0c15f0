"""A consumer as Lambda starts and invokes it."""

import json
import os
import re
import ssl
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import botocore.session
import pytest
from tailcar import Error, _roots
from tailcar._connections.database import Database
from tailcar._connections.driver import Psycopg
from tailcar._connections.login import Login, of_url, session_limits

INVOKE = """
import json, os, sys, types
from tailcar.function import handler
left = int(os.environ.get("MILLISECONDS", 3000))
context = types.SimpleNamespace(get_remaining_time_in_millis=lambda: left, aws_request_id="8f5e")
print(json.dumps(handler(json.loads(sys.argv[1]), context)))
"""


def invoke(url, records, **variables):
    """Returns the metrics, and the response or else the last line of the error."""
    defaults = {
        "TAILCAR_APP": "app:pipeline",
        "TAILCAR_FUNCTION": "work-consumer",
        "LEASE_MARGIN_SECONDS": "1",
        "STACK_NAME": "shop",
    }
    environment = os.environ | defaults | {"DATABASE_URL": url} | variables
    command = [sys.executable, "-c", INVOKE, json.dumps({"Records": records})]
    ended = subprocess.run(command, cwd=Path(__file__).parent, env=environment, capture_output=True, text=True, check=False)
    lines = [json.loads(line) for line in ended.stdout.splitlines()]
    metrics = {name: value for line in lines if "_aws" in line for name, value in line.items()}
    return metrics, ended.stderr if ended.returncode else lines[-1]


def records(outbox, *names):
    return [{"messageId": name, "body": outbox.message(outbox.add(name))} for name in names]


def test_only_the_unreadable_messages_of_a_batch_stay_and_its_metrics_are_written(outbox):
    odd = [{"messageId": "text", "body": "no\0\ud800"}, {"messageId": "none", "attributes": 7}]

    metrics, response = invoke(outbox.url, odd + records(outbox, "a", "b"))

    assert response == {"batchItemFailures": [{"itemIdentifier": "text"}, {"itemIdentifier": "none"}]}
    assert (metrics["Stack"], metrics["Succeeded"], sum(metrics["ClaimToDoneMilliseconds"]["Counts"])) == ("shop", 2, 2)
    assert outbox.value("select count(*) from effect") == 2


def test_handler_that_kills_its_process_costs_no_neighbour_an_attempt(outbox):
    invoke(outbox.url, records(outbox, "before", "kill", "after"))

    jobs = outbox.value("select json_object_agg(job_key, status || attempt_count) from tailcar_outbox.jobs")
    assert jobs == {"before": "SUCCEEDED1", "kill": "CLAIMED1", "after": "PENDING0"}


def test_failed_attempt_is_stored_with_its_request_id(outbox):
    invoke(outbox.url, records(outbox, "flaky"))

    assert outbox.value("select ran_on from tailcar_outbox.job_failure") == "Lambda request 8f5e"


def test_consumer_that_cannot_start_fires_the_alarm_and_tells_the_console_until_one_does(outbox):
    recorded = "select json_object_agg(destination, error) from tailcar_outbox.tailcar_start_failure"

    metrics, _ = invoke(outbox.url, [], TAILCAR_APP="missing:pipeline")

    assert metrics["FailingDestinations"] == 1
    assert outbox.value(recorded) == {"work": "ModuleNotFoundError: No module named 'missing'"}
    invoke(outbox.url, records(outbox, "a"))
    assert outbox.value(recorded) is None


def test_library_that_is_newer_than_the_schema_says_so(outbox):
    outbox.db.execute("drop function tailcar_outbox.tailcar_claim")

    metrics, error = invoke(outbox.url, records(outbox, "a"))

    assert metrics["FailingDestinations"] == 1
    assert "older than this library" in error
    assert "older than this library" in outbox.value("select error from tailcar_outbox.tailcar_start_failure")


def test_login_with_iam_signs_a_token_and_verifies_the_server(monkeypatch):
    aws = {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_DEFAULT_REGION": "eu-central-1"}
    for name, value in (aws | {"AWS_ENDPOINT_URL": "http://127.0.0.1:1", "AWS_EC2_METADATA_DISABLED": "true"}).items():
        monkeypatch.setenv(name, value)
    variables = {"DATABASE_IAM_USER": "consumer", "DATABASE_HOST": "db.example", "DATABASE_NAME": "shop", "DATABASE_SECRET_ARN": ""}

    login = Login(variables).parameters()

    assert login["password"].startswith("db.example:5432/?Action=connect&DBUser=consumer&")
    assert (login["sslmode"], login["sslrootcert"], login["dbname"]) == ("verify-full", _roots.default(), "shop")
    assert "options" not in login and "statement_timeout" in session_limits(login)
    assert session_limits(Login(variables | {"DATABASE_POOLER": "transaction"}).parameters()) == {}


def test_default_roots_have_lets_encrypt_and_each_region_that_the_manual_does_not_except(monkeypatch):
    monkeypatch.setenv("SSL_CERT_FILE", "/a/system/without/roots")

    names = str([root["subject"] for root in ssl.create_default_context(cafile=_roots.default.__wrapped__()).get_ca_certs()])

    assert "ISRG Root X1" in names
    regions = botocore.session.get_session().get_available_regions("rds")
    assert [region for region in regions if f"RDS {region} Root" not in names] == ["sa-west-1"]


def test_consumer_that_cannot_connect_logs_why_and_fires_the_alarm(outbox):
    metrics, error = invoke(outbox.url, records(outbox, "a"), DATABASE_TLS="verify-full")

    assert metrics["FailingDestinations"] == 1
    assert re.search("message a will remain in the queue: .*SSL", error)


def test_wrong_login_is_named_without_its_password():
    with pytest.raises(Error, match="exactly one of"):
        Login({"DATABASE_URL": "postgres://", "DATABASE_IAM_USER": "consumer"})
    with pytest.raises(Error) as raised:
        Login({"DATABASE_URL": "postgres://a:hunter2%zz@host"}).parameters()
    assert "hunter2" not in str(raised.value)


def test_database_without_room_for_another_connection_explains_a_handlers_failure_to_connect(outbox):
    parameters = of_url(outbox.url)
    with closing(Database(Psycopg(), lambda: parameters)) as database:
        database.connection()
        assert not database.is_lost()

        parameters["port"] = "1"

        assert database.is_lost()


@pytest.mark.parametrize(("milliseconds_left", "state"), [("20000", "PENDING0"), ("44900", "SUCCEEDED1")])
def test_only_attempt_waits_for_the_next_invocation_if_the_import_has_used_part_of_this_one(outbox, milliseconds_left, state):
    batch = records(outbox, "payout")
    outbox.db.execute("update tailcar_outbox.outbox set max_attempts = 1")

    invoke(outbox.url, batch, FUNCTION_TIMEOUT_SECONDS="45", MILLISECONDS=milliseconds_left)

    assert outbox.value("select status || attempt_count from tailcar_outbox.jobs") == state
