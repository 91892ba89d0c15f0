"""The commands, called by their names from `__main__`, which also describes them."""

import fcntl
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

from botocore.exceptions import BotoCoreError, ClientError

from . import aws, pages, postgres, prepare as statements, process, scaffold, servers, sql as database, state, temporal
from . import watched
from .bootstraps import report as bootstraps  # noqa: F401, used as a command, like those below
from .cargo_test import main as test  # noqa: F401
from .citus import serve as cluster  # noqa: F401
from .cargo_build import build, program
from .deploy import deploy as deploy_template
from .experiment import run as experiment  # noqa: F401
from .lint import check as lint  # noqa: F401
from .market import run as market  # noqa: F401
from .parameters import write as parameters  # noqa: F401
from .paths import HOME, PROJECT
from .sam import STACK
from .say import Failed, say
from .smoke import run as smoke_test
from .walk import walk  # noqa: F401

DEMO = HOME / "demo"
DEMO_TIMES = {"Visibility": 11}
"""The demo waits this long for a killed consumer's messages. It only has to outlast their jobs' leases of 8 s."""
"""The demo has a separate stack, so that it does not disturb a developer's."""

FORGET_RELAY = """do 'begin update lane set relayed_at = null; exception when undefined_table or undefined_column then end'"""
"""The demo clears the outbox's record of its stack. If the emulator loses that stack too, its last relay would look like another's."""

HOW_TO = """
  PostgreSQL   {database_url}
  AWS          {endpoint}
  artifacts    s3://{bucket}
  pages        {pages}

  invoke       python3 -m tools.stack invoke collector '{{}}'
  logs         python3 -m tools.stack logs relay --follow
  functions    {functions}
  deploy again make deploy-local
  stop         make stop

  See docs/contributing/development.md."""


def up():
    now = servers.up()
    say(f"  PostgreSQL {now['database_url']}\n  AWS        {now['aws']['AWS_ENDPOINT_URL']}")


def deploy(*arguments):
    now = _running()
    if arguments[:1] == ("--template",):
        file, arguments = Path(arguments[1]), arguments[2:]
        database_url = postgres.ensure_database(now["postgres"], scaffold.stack_of(file))
        deploy_template(HOME, {**now, "database_url": database_url}, _parameters(arguments), file)
    else:
        deploy_template(HOME, now, _parameters(arguments))


def dev(*arguments):
    parameters = _parameters(arguments)
    now = deploy_template(HOME, servers.up(), parameters, also=["tailcar"])
    if name := parameters.get("DatabaseName"):
        now["database_url"] = postgres.url(now["postgres"], name)
    process.end(now.get("pages"))  # it has the keys of an earlier start
    now["pages"], address = pages.serve(now, HOME)
    state.save(now)
    print(HOW_TO.format(**{**now, "pages": address, "functions": " ".join(now["functions"]), "endpoint": now["aws"]["AWS_ENDPOINT_URL"]}))


def invoke(function, event="{}"):
    now = _running()
    try:
        text = Path(event[1:]).read_text(encoding="utf-8") if event.startswith("@") else event
        answer, failed = aws.invoke(now, _deployed(now, function), json.loads(text))
    except (OSError, ValueError) as error:
        raise Failed(f"cannot read the event: {error}") from error
    print(answer)
    return failed


def logs(function, follow=""):
    now = _running()
    for line in aws.follow(now, _deployed(now, function), still_wanted=lambda: follow == "--follow"):
        print(line, flush=True)


def sql(statement):
    now = _running()
    for row in database.with_outbox(now["postgres"], statement, now["database_url"].rpartition("/")[2]):
        print(*row, sep="\t")


def kill(function):
    now = _running()
    print(process.kill_children(now["emulator"]["pid"], "AWS_LAMBDA_FUNCTION_NAME", _deployed(now, function)))


def smoke(stack=None):
    try:
        return smoke_test({} if stack else _running(), stack or "tailcar")
    except (BotoCoreError, ClientError) as error:
        raise Failed(f"{stack or 'the local stack'}: {error}") from error


def new_template(pipeline, *destinations):
    print(scaffold.template(pipeline, destinations), end="")


def watch(function="news-consumer"):
    now = _running()
    _deployed(now, function)
    say("  curl -d @docs/events/relay.json http://127.0.0.1:9000/2015-03-31/functions/relay/invocations")
    return subprocess.call(watched.command(9000), cwd=PROJECT, env=watched.environment(now, function))


def down():
    servers.down()


def run(*command):
    return servers.run(command[1:] if command[:1] == ("--",) else command)


def server():
    """Prints the URL of a new PostgreSQL and the folder of its programs; removes it when standard input ends."""
    with servers.temporary(["postgres"]) as (now, _):
        print(postgres.url(now["postgres"], "postgres"), postgres.programs(), sep="\n", flush=True)
        sys.stdin.read()


def pytest(*arguments):
    from pytest import main  # imported late: it is installed only for the commands that need it

    return main(list(arguments))


def with_temporal(*command):
    return temporal.run(command)


def demo(*arguments):
    DEMO.mkdir(parents=True, exist_ok=True)
    with open(DEMO / "lock", "w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise Failed("a demo is already running, and a second one would clear its database") from None
        return _demo(arguments)


def _demo(arguments):
    path, config = DEMO / "stack.json", DEMO / "tailcar.toml"
    shutil.copy(PROJECT / "tailcar.toml", config)  # the migrator checks it; the demo then writes its own
    given = {
        "ConfigUri": str(config),
        "Profile": "manual",  # the demo invokes the collector, and the relay whenever it has ended
        "MaximumConcurrency": "5",
    }
    try:
        now = servers.up(DEMO, path)
        database.execute(now["postgres"], FORGET_RELAY, servers.DATABASE)
        now = deploy_template(DEMO, now, given, also=["demo"], times=DEMO_TIMES)
        return subprocess.call([program("demo"), *arguments], env={**os.environ, **servers.variables(now, path)})
    finally:
        servers.down(path)


def prepare(option=""):
    work = statements.check if option == "--check" else statements.rewrite
    server = state.load().get("postgres")
    if process.find(server):
        return work(server)
    with servers.temporary(["postgres"]) as (now, _):
        return work(now["postgres"])


def picture():
    return subprocess.call([sys.executable, "-m", "e2e.pages.picture"], cwd=PROJECT / "tests")


def tailcar(*arguments):
    now = _running()
    build(["tailcar"], HOME / "logs/build.log")
    has_target = any(argument.partition("=")[0] in ("--stack", "--database", "migrate", "run", "worker", "init") for argument in arguments)
    target = [] if has_target else ["--stack", STACK]
    return subprocess.call([program("tailcar"), *target, *arguments], env={**os.environ, **now["aws"]})


def _running():
    now = state.load()
    if not all(process.find(now.get(name)) for name in servers.SERVERS):
        raise Failed("the stack is not running; `python3 -m tools.stack up` starts it, `make dev` also deploys to it")
    return now


def _deployed(now, function):
    functions = now.get("functions", {})
    if function not in functions:
        raise Failed(f"unknown function; deployed are: {', '.join(functions) or 'none, run `make dev` first'}")
    return functions[function]


def _parameters(arguments):
    if not all("=" in argument for argument in arguments):
        raise Failed("parameters of the template are given as Name=value")
    return dict(argument.split("=", 1) for argument in arguments)
