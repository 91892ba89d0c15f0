"""The commands of the local stack, also used by `make`.

Usage: python3 -m tools.stack COMMAND

  up                       start PostgreSQL and the AWS emulator and print their addresses
  deploy [Name=value …]    build the functions and deploy template.yaml to the running stack; --template FILE deploys
                           another template with its own database, as a stack named after its folder
  dev [Name=value …]       up, deploy, and show how to use it; Name=value sets a parameter of the template
  invoke FUNCTION [EVENT]  invoke a function with an event: JSON or @file; {} by default
  logs FUNCTION [--follow] show the log of a function
  sql STATEMENT            run a statement in the database of the last deploy and print its rows
  kill FUNCTION            kill every process of a function with SIGKILL and print how many there were
  watch [FUNCTION]         serve all functions by name with cargo lambda watch; QUEUE_URL is that of FUNCTION
  smoke [STACK]            try the local stack, or STACK in your AWS account, with jobs that have no effect; leave no traces
  down                     stop both servers; their data remains in .tailcar/
  run -- COMMAND …         run a command against temporary servers, then remove them
  test [ARGUMENT …]        run tests in Rust against temporary servers; `test --help` explains the arguments
  pytest [ARGUMENT …]      run the tests of tests/e2e
  with-temporal COMMAND …  run a command with a Temporal server, whose address is in TEMPORAL_ADDRESS
  experiment               show what the outbox is for, with processes that die at the wrong moment
  demo [ARGUMENT …]        replay a session on a separate stack; `demo --help` explains the arguments
  market [SYMBOL …]        collect and explain a watch list, or the configuration in TAILCAR_CONFIG, without the emulator
  prepare [--check]        update schema/ and .sqlx/ from a real database; with --check only compare them, and lint
  new-template PIPELINE DESTINATION …
                           print a template for functions made with tailcar::serve; for a Pipeline use `tailcar init`
  walk PAGE …              run all commands of a documentation page in a copy of the project
  parameters               update the parameters in docs/reference.md from template.yaml
  picture                  write docs/console.png, a screenshot of the console with made-up jobs
  tailcar ARGUMENT …       run the command `tailcar` for the running stack; `tailcar --help` explains it
  bootstraps [FOLDER]      check that each built function can start on AWS, and measure its size and start-up time
"""

import inspect
import re
import signal
import sys

from . import cargo_build, tools
from .paths import HOME
from .say import Failed, say

WITH_SAM = {"watch", "pytest", "picture"}
"""Commands that need SAM, cargo-lambda, the linters or pytest."""

INTERNAL = ["lint", "server", "cluster"]
"""Commands that only the Makefile and the tests call."""


def main(name="help", *arguments):
    """Runs one command; returns the exit code."""
    if name not in re.findall(r"^  ([a-z-]+)", __doc__, flags=re.MULTILINE) + INTERNAL:
        print(__doc__.strip())
        return 0 if name in ("help", "-h", "--help") else 2
    for asked in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(asked, _interrupt)
    try:
        tools.enter("tools.stack", [name, *arguments], with_sam=name in WITH_SAM, meanwhile=_build_demo if name == "demo" else None)
        return _run(name, arguments) or 0
    except Failed as failed:
        say(f"\n{failed}")
        return 1
    except KeyboardInterrupt:
        say("\ninterrupted")
        return 130


def _build_demo() -> None:
    cargo_build.build([cargo_build.ALL_FUNCTIONS, "demo"], HOME / "logs/build.log")


def _interrupt(number, _frame):
    """Like Ctrl-C, so that the servers are stopped too. Only once: make repeats a signal that its whole group has got."""
    signal.signal(number, lambda *_: None)
    raise KeyboardInterrupt


def _run(name, arguments):
    from . import commands  # imported late: its packages exist only in the environment

    command = getattr(commands, name.replace("-", "_"))
    try:
        inspect.signature(command).bind(*arguments)
    except TypeError as wrong:
        raise Failed(f"{name}: {wrong}; `python3 -m tools.stack help` shows its arguments") from wrong
    return command(*arguments)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
