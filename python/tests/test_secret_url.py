"""A consumer whose secret holds a database URL."""

from types import SimpleNamespace

import pytest
from tailcar import Error
from tailcar._connections import login as _login


@pytest.fixture
def login(monkeypatch):
    def with_secret(text):
        manager = SimpleNamespace(get_secret_value=lambda **_: {"SecretString": text})
        monkeypatch.setattr(_login, "_client", lambda _: manager)
        return _login.Login({"DATABASE_SECRET_ARN": "arn", "DATABASE_NAME": "shop"}).parameters()

    return with_secret


def test_password_arrives_as_it_was_meant(login):
    plain = {password: password for password in ("p@ssword", "a+b&c=d:e", "{^}[$]'", "ü x")}
    for written, meant in (plain | {"%2F%3f%23%2541%C3%BC": "/?#%41ü"}).items():
        found = login(f" postgresql+psycopg://me%40shop:{written}@[::1]:6543/shop?schema=public\n")

        assert [found[name] for name in ("user", "password", "host", "port")] == ["me@shop", meant, "::1", "6543"]


def test_server_is_verified_unless_the_url_says_disable(login):
    modes = [login(f"postgres://u:p@db{query}")["sslmode"] for query in ("", "?sslmode=require", "?sslmode=disable")]

    assert modes == ["verify-full", "verify-full", "disable"]


def test_bad_secret_is_explained_and_never_quoted(login):
    for text, reason in {
        "hunter2": "neither a postgres:// URL nor JSON",
        "postgres://u:hunter2#@db/shop": "percent-encode",
        "postgres://u:a@hunter2/b@db/shop": "percent-encode",
        "postgres://u:hunter2%tB@db/shop": "percent-encode",
        "postgres://u:p@db/hunter2": "a different database",
        "postgres://u:p@db/shop?dbname=hunter2": "the parameter dbname",
    }.items():
        with pytest.raises(Error, match=reason) as raised:
            login(text)
        assert "hunter2" not in str(raised.value)
