"""python3 -m tools.stack.python test [PYTEST'S ARGUMENTS] | django-6 [PYTEST'S ARGUMENTS] | types | wheels | bench"""

import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from tools.stack import cargo_build, tools
from tools.stack.paths import HOME, PROJECT
from tools.stack.say import Failed, run_logged, say, step

PAGES = ("python-tutorial.md", "jobs/hooks.md")


def test(arguments: list[str]) -> int:
    cargo_build.build(["orders", "tailcar"], HOME / "logs/build.log")
    with servers.temporary(["postgres"], in_memory=True) as (now, _):
        return environment.pytest(arguments, DATABASE_URL=now["database_url"])


def test_django_6(arguments: list[str]) -> int:
    cargo_build.build(["tailcar"], HOME / "logs/build.log")
    with servers.temporary(["postgres"]) as (now, _):
        return django_6.test(now["database_url"], arguments)


def types() -> None:
    """The library, the example, and the programs that the manual has its readers write."""
    variables = environment.variables() | {"MYPYPATH": str(environment.LIBRARY / "src")}
    mypy = [
        "mypy",
        f"--config-file={environment.LIBRARY}/pyproject.toml",
        f"--cache-dir={HOME}/mypy-python",
        "--explicit-package-bases",
    ]
    with step("mypy on the Python library"), tempfile.TemporaryDirectory() as written:
        for page in PAGES:
            for name, _, text in walk.BLOCK.findall((PROJECT / "docs" / page).read_text()):
                if name:
                    Path(written, name).parent.mkdir(exist_ok=True)
                    Path(written, name).write_text(text)
        own = ["src/tailcar", "cli/backend.py", "bench.py"]
        for folder, files in (
            (environment.LIBRARY, own),
            (environment.LIBRARY / "example", [".", "--exclude=test"]),
            (environment.LIBRARY / "example_imports", [".", "--exclude=test"]),
            (environment.LIBRARY / "bench_service", ["."]),
            (written, ["."]),
        ):
            run_logged([*mypy, *files], HOME / "logs/mypy.log", cwd=folder, env=variables)


def bench() -> int:
    """Measures the command as its wheel has it, unless OPTIMISED is false."""
    programs = cargo_build.program("tailcar").parent
    if os.environ.get("OPTIMISED") == "false":
        cargo_build.build(["tailcar"], HOME / "logs/build.log")
    else:
        programs = programs.with_name("release")
        with step("Building the optimised command"):
            build = ["cargo", "build", "--release", "--target-dir", programs.parent, "--bin", "tailcar"]
            run_logged(build, HOME / "logs/build.log", cwd=PROJECT)
    postgres.SETTINGS.update(SETTINGS)
    with servers.temporary(["postgres"]) as (now, _):
        variables = environment.variables() | {"DATABASE_URL": now["database_url"]}
        variables["PATH"] = f"{programs}{os.pathsep}{variables['PATH']}"
        return subprocess.call(["python", "bench.py"], cwd=environment.LIBRARY, env=variables)


def main(arguments: list[str]) -> int | str | None:
    match arguments:
        case ["test", *rest]:
            return test(rest)
        case ["django-6", *rest]:
            return test_django_6(rest)
        case ["types"]:
            types()
        case ["wheels"]:
            wheels.build(PROJECT / "target/wheels", optimised=True)
            say("The wheels are in target/wheels.")
        case ["bench"]:
            return bench()
        case _:
            return __doc__
    return None


if __name__ == "__main__":
    # Treated like Ctrl-C, so that the server is stopped too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        tools.enter("tools.stack.python", sys.argv[1:])
        # Imported late: their packages exist only in the environment.
        from tools.bench.run import SETTINGS
        from tools.stack import postgres, servers, walk

        from . import django_6, environment, wheels

        sys.exit(main(sys.argv[1:]))
    except Failed as failed:
        sys.exit(f"\n{failed}")
