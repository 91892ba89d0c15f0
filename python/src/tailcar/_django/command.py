"""`manage.py tailcar`: translates its arguments, and runs the command `tailcar` with Django's login to the database.

When this is run from a shell, the `tailcar` executable replaces this process (`exec`), so that no idle Django stays in memory.
"""

import os
import signal
import subprocess
import sys
import time
from argparse import REMAINDER, SUPPRESS, ArgumentParser
from itertools import pairwise
from typing import Any

from django.core.management import BaseCommand, CommandError
from django.db import OperationalError, connections

from .._command import find_command
from . import handover, reloader
from .login import url_of
from .project import outbox_alias

# Failures exit with 2, as those of the `tailcar` executable do. It reserves 1 for having found dead jobs or a similar problem.
FAILED = 2
RETRY_SECONDS = 1.0
DEFAULT_PIPELINE = "tailcar.django._default_pipeline"
WITHOUT_DATABASE = {"init", "smoke", "database-url", "completions", "help"}
FLAGS_WITHOUT_DATABASE = {"--stack", "--print", "--help", "-h", "--version", "-V"}
FLAGS_WITHOUT_VALUE = {"--json", "--table", "--database", "--preload", "--read-only"}
# A worker normally marks its outbox as in production, after which the test fixture refuses that database. A worker that connects
# with this `application_name` does not. The Rust crate's `database/runner.rs` has the same text.
DEVELOPMENT_WORKER = "tailcar development worker"


class Command(BaseCommand):
    help = (
        "Runs a `tailcar` command, such as worker, status or dead, against Django's database. `help` lists them. "
        "`worker` runs all tasks unless you name a pipeline's module, and also takes --reload."
    )
    requires_system_checks = ()
    _from_shell: list[str] | None = None

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("args", nargs=REMAINDER, metavar="COMMAND …")

    def run_from_argv(self, argv: list[str]) -> None:
        # Each process of a worker runs `manage.py` again, only to set Django up. Stop here then, or it would start another worker.
        if handover.is_replaying():
            return
        # Remove Django's own options, which may stand anywhere among the arguments. Django has applied those that matter by now.
        djangos = ArgumentParser("manage.py tailcar", add_help=False, allow_abbrev=False)
        djangos.add_argument("--settings", "--pythonpath", "--verbosity", "-v")
        djangos.add_argument("--no-color", "--force-color", "--skip-checks", action="store_true")
        djangos.add_argument("--traceback", action="store_true")
        known, self._from_shell = djangos.parse_known_args(argv[2:])
        wants_help = self._from_shell in ([], ["--help"], ["-h"])
        super().run_from_argv([*argv[:2], *["--help"] * wants_help, *["--traceback"] * known.traceback])

    def handle(self, *given: str, **_: Any) -> None:
        if not (program := find_command()):
            raise CommandError("this requires the `tailcar` CLI: install tailcar-cli", returncode=FAILED)
        arguments = self._from_shell or list(given)
        name = next(iter(_positionals(arguments)), "help")
        if name in WITHOUT_DATABASE or FLAGS_WITHOUT_DATABASE & {each.partition("=")[0] for each in arguments}:
            if name == "worker" and "--help" in arguments:
                self.stdout.write(_worker_flags().format_help() + "\n")
            self._run([program, *arguments], {})
        elif name == "worker":
            self._work(program, arguments)
        elif name == "run":
            self._run_pipeline(program, arguments, self._url())
        else:
            # Add `--database`, or the `tailcar` executable might act on a stack that is deployed in AWS instead of on Django's
            # database.
            self._run([program, *["--database"] * ("--database" not in arguments), *arguments], self._variables(self._url()))

    def _work(self, program: str, arguments: list[str]) -> None:
        flags, arguments = _worker_flags().parse_known_args(arguments)
        if flags.reloaded:
            reloader.end_with_reloader()
        elif flags.reload:
            if not self._is_whole_script():
                raise CommandError("--reload works only from a command line", returncode=FAILED)
            reloader.run("--reloaded")
            return
        if self._from_shell:
            # Handle SIGTERM while waiting for the database: the first process of a container ignores a signal for which it has no
            # handler.
            signal.signal(signal.SIGTERM, lambda *_: sys.exit())
        url = self._url(waits=True, application_name=DEVELOPMENT_WORKER if flags.reload else "")
        self._run_pipeline(program, arguments, url)

    def _run_pipeline(self, program: str, arguments: list[str], url: str) -> None:
        if len(_positionals(arguments)) == 1:
            after_name = arguments.index(_positionals(arguments)[0]) + 1
            arguments = [*arguments[:after_name], DEFAULT_PIPELINE, *arguments[after_name:]]
        self._run([program, *arguments], self._variables(url))

    def _variables(self, url: str) -> dict[str, str]:
        return handover.variables(url, connections[outbox_alias()], replays=self._is_whole_script())

    def _run(self, command: list[str], variables: dict[str, str]) -> None:
        sys.stdout.flush()
        if self._from_shell:
            connections.close_all()
            os.execve(command[0], command, os.environ | variables)
        # Under `call_command` the caller must go on afterwards, so run `tailcar` as a child process instead of replacing this
        # process.
        with subprocess.Popen(command, env=os.environ | variables, stdout=subprocess.PIPE, errors="replace") as process:
            for line in process.stdout or ():
                self.stdout.write(line)
        if process.returncode:
            raise CommandError(f"tailcar exited with status {process.returncode}", returncode=process.returncode)

    def _url(self, *, waits: bool = False, application_name: str = "") -> str:
        database = connections[outbox_alias()]
        if database.vendor != "postgresql":
            found = f"Django's database {database.alias!r} is {database.display_name}"
            raise CommandError(f"the outbox requires PostgreSQL, but {found}", returncode=FAILED)
        while True:
            try:
                return url_of(database, application_name)
            except OperationalError as error:
                if not waits:
                    raise CommandError(f"cannot connect to Django's database: {error}", returncode=FAILED) from error
                self.stderr.write(f"the worker is waiting for the database: {error}")
                database.close()
                time.sleep(RETRY_SECONDS)

    def _is_whole_script(self) -> bool:
        """Whether this was called from the command line, so that running the script again would lead to this same command."""
        return bool(self._from_shell) and "tailcar" in sys.argv[1:]


def _worker_flags() -> ArgumentParser:
    about = "When run through manage.py, the worker uses Django's database credentials, and PIPELINE is optional."
    flags = ArgumentParser(usage=SUPPRESS, description=about, add_help=False, allow_abbrev=False)
    flags.add_argument("--reload", action="store_true", help="Restart when the code changes, for development")
    flags.add_argument("--reloaded", action="store_true", help=SUPPRESS)
    # Not preloading is the default. The flag is accepted so that a deployed command line keeps working.
    flags.add_argument("--no-preload", action="store_true", help=SUPPRESS)
    return flags


def _positionals(arguments: list[str]) -> list[str]:
    """Returns the arguments that are neither flags nor their values: the subcommand, and for `worker` and `run` the pipeline."""

    def takes_value(word: str) -> bool:
        return word.startswith("-") and "=" not in word and word not in FLAGS_WITHOUT_VALUE

    return [word for before, word in pairwise(["", *arguments]) if not word.startswith("-") and not takes_value(before)]
