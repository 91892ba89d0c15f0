"""Each of these sets a server up, and runs tests in Rust against it."""

import os

import pytest

from e2e.support import certificates, pgbouncer
from tools.stack import cargo_test, postgres
from tools.stack.servers import DATABASE

VERSIONS = os.environ.get("POSTGRES", "").split() or ["14", "18"]
"""Major versions, or bin folders. By default the oldest and the newest that Tailcar supports."""


def test_only_trusted_certificates_are_accepted_and_a_changed_secret_is_read_again(server):
    root = certificates.switch_on_tls(server, "localhost")
    environment = {
        "TAILCAR_TLS_URL": postgres.url(server, "postgres").replace("127.0.0.1", "localhost"),
        "TAILCAR_TLS_ROOT": str(root),
        "TAILCAR_TLS_STRANGER": str(certificates.make(root.parent, "stranger", "localhost")),
    }
    selection = ["--ignored", "database::", "--skip=citus::", "--skip=service_pool::"]
    cargo_test.run(["--test=store"], selection, os.environ | environment)


@pytest.mark.slow
@pytest.mark.parametrize("version", VERSIONS)
def test_store_works_on_another_version(version, monkeypatch):
    monkeypatch.setenv("POSTGRES_BIN", os.path.abspath(postgres.from_conda_forge(version) if version.isdigit() else version))
    cargo_test.main("--store")


@pytest.mark.slow
def test_store_works_through_a_pooler(servers, scratch):
    """Except in the modules `needs_session`: a pooler allows no concurrent index build, and does not keep what SET has set.

    The model tests hold more connections than the pooler has.
    """
    environment, server = os.environ | servers.variables, servers.now["postgres"]
    # These tests leave the migrated templates behind for the others.
    cargo_test.run(cargo_test.STORE, ["harness::"], environment)
    subjects = [f"{name}::" for name in cargo_test.SUBJECTS if name not in ("database", "harness", "model")]
    with pgbouncer.running(pgbouncer.find(), server, scratch()) as port:
        pooled = {"DATABASE_URL": postgres.url(server | {"port": port}, DATABASE)}
        cargo_test.run(cargo_test.STORE, [*subjects, "--skip=needs_session::"], environment | pooled)


@pytest.mark.slow
def test_models_of_the_protocol_and_of_ordered_events_hold_in_many_more_cases(monkeypatch):
    for name, value in {"MODEL_CASES": "200", "MODEL_SEED": os.environ.get("MODEL_SEED") or "2", "ORDER_EVENTS": "100"}.items():
        monkeypatch.setenv(name, value)
    cargo_test.main("--store", "--", "model::long::", "relay::sqs::")
