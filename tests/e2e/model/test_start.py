"""The start of `make market` against llama.cpp's server, without any AWS setting."""

import subprocess
from collections.abc import Iterator

import pytest

from tools.stack import postgres, servers
from tools.stack.cargo_build import build, program
from tools.stack.paths import PROJECT

from . import llama

Variables = dict[str, str]


@pytest.fixture(scope="module")
def variables() -> Iterator[Variables]:
    build(["market"], llama.LOG)
    with llama.serve() as url, servers.temporary() as (now, path):
        yield {
            "HOME": str(path.parent),
            "DATABASE_URL": postgres.ensure_database(now["postgres"], "market"),
            "TAILCAR_CONFIG": str(PROJECT / "tailcar.toml"),
            "TAILCAR_PORT": "0",
            "TAILCAR_MODEL": "smollm2",
            "TAILCAR_MODEL_URL": url,
            "TAILCAR_MODEL_KEY": llama.KEY,
        }


def start(variables: Variables) -> str:
    """Returns what it prints until it serves its pages, or ends."""
    command, printed = [program("market"), "objects"], ""
    with subprocess.Popen(command, cwd=variables["HOME"], env=variables, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as run:
        while "The pages are at" not in printed and (line := run.stdout.readline()):
            printed += line.decode()
        run.kill()
    return printed


def test_start_names_the_model_and_warns_of_its_context(variables: Variables) -> None:
    printed = start(variables)
    assert f"The model smollm2 at {variables['TAILCAR_MODEL_URL']}/v1 chooses the causes." in printed
    assert "The pages are at" in printed
    # The server has a context of 2,048 tokens, which is too small for the longest prompt.
    assert "test call failed" in printed
    assert "context" in printed


@pytest.mark.parametrize(
    ("name", "reason"),
    [("TAILCAR_MODEL_URL", "does not serve chat completions"), ("TAILCAR_MODEL_KEY", "key is missing or was rejected")],
)
def test_wrong_url_or_key_stops_the_start(variables: Variables, name: str, reason: str) -> None:
    printed = start({**variables, name: variables[name] + "/wrong"})
    assert reason in printed
    assert "The pages are at" not in printed
    assert llama.KEY not in printed
