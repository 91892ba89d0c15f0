"""One URL serves a service that uses asyncpg, and its worker."""

import pytest
from tailcar import Error
from tailcar._connections.login import of_url


@pytest.mark.parametrize(
    ("query", "variable", "mode"),
    [
        ("ssl=require", "", "require"),
        ("ssl=True&application_name=shop", "", "require"),
        ("ssl=disable", "", "disable"),
        ("ssl=verify_full&sslmode=require", "", "verify-full"),
        ("sslmode=verify-ca&ssl=true", "", "verify-ca"),
        ("sslmode=require&ssl=false", "", "require"),
        ("ssl=require", "prefer", "require"),
        ("ssl=require", "verify-full", None),
    ],
)
def test_ssl_counts_as_sslmode_and_never_lowers_it(monkeypatch: pytest.MonkeyPatch, query: str, variable: str, mode: str) -> None:
    monkeypatch.setenv("PGSSLMODE", variable)

    found = of_url(f"postgresql+asyncpg://shop:a?ssl=b@db/shop?{query}")

    assert (found.get("sslmode"), found["password"], found["dbname"]) == (mode, "a?ssl=b", "shop")


@pytest.mark.parametrize("name", ["ssl", "prepared_statement_cache_size"])
def test_parameter_that_is_not_understood_is_named_without_its_value(name: str) -> None:
    with pytest.raises(Error, match=f"{name} parameter") as raised:
        of_url(f"postgres://shop:hunter2@db/shop?{name}=hunter2")
    assert "hunter2" not in str(raised.value)
