"""What `make market` prints at its start, beside the model."""

import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest

from tools.stack import postgres, sql
from tools.stack.cargo_build import build
from tools.stack.paths import HOME, PROJECT

from .test_start import Variables, start

# sqlx warns of a statement that takes a second.
SLOW_FIRST_MIGRATION = """
    create sequence statements;
    create function delay() returns event_trigger language plpgsql
        as 'begin perform pg_sleep(1.1) where nextval(''public.statements'') = 1; end';
    create event trigger delay on ddl_command_start execute function delay()"""


@pytest.fixture
def alpaca(server: dict[str, Any], tmp_path: Path) -> Iterator[Variables]:
    """The shipped watch list for Alpaca, with a provider that refuses each request."""
    build(["market"], HOME / "logs/build.log")
    with ThreadingHTTPServer(("127.0.0.1", 0), BaseHTTPRequestHandler) as provider:
        threading.Thread(target=provider.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{provider.server_port}"
        shipped = (PROJECT / "shared/intraday/src/local/alpaca.toml").read_text()
        own = shipped.replace('preset = "alpaca"', f'preset = "alpaca"\nurl = "{url}/?s={{symbol}}&page={{page}}"')
        (tmp_path / "alpaca.toml").write_text(own.replace(', names = ["Nvidia"]', ""))
        yield {
            "HOME": str(tmp_path),
            "DATABASE_URL": postgres.ensure_database(server, "market"),
            "TAILCAR_CONFIG": "alpaca.toml",
            "TAILCAR_PORT": "0",
            "ALPACA_KEY": '{"id": "none", "secret": "none"}',
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_ENDPOINT_URL": url,
        }
        provider.shutdown()


def test_another_start_is_not_advised_for_a_name_that_the_provider_never_sends(alpaca: Variables) -> None:
    printed = start(alpaca)
    assert "start again" not in printed
    assert "NVDA: has no name" in printed


def test_slow_statement_is_not_printed(alpaca: Variables, server: dict[str, Any]) -> None:
    sql.execute(server, SLOW_FIRST_MIGRATION, "market")
    printed = start(alpaca)
    assert "The pages are at" in printed
    assert "slow statement" not in printed
