"""Follows docs/operating/restore.md to another server, and the migrator's advice after a dump without data."""

import os
import re

import pytest

from e2e.support.programs import until
from tools.stack import postgres, sql, walk
from tools.stack.paths import PROJECT
from tools.stack.servers import DATABASE, temporary

PAGE = (PROJECT / "docs/operating/restore.md").read_text()
WORKER = ("python", "manage.py", "tailcar", "worker", "--processes=1", "--lease=2")
WITHOUT_DATA = 'pg_dump --schema-only "$OLD" {} | psql "$NEW"'


@pytest.fixture
def new_server():
    with temporary(["postgres"]) as (now, _):
        yield now["postgres"]


def shell(site, script, new_server):
    """Runs `script` with the manual's variables."""
    urls = {"OLD": postgres.url(site.server, DATABASE), "NEW": postgres.url(new_server, DATABASE)}
    return site.run("bash", "-ec", script, PATH=f"{postgres.programs()}{os.pathsep}{site.variables['PATH']}", **urls)


def use(site, server):
    site.server = server
    site.configure_django(f'HOST="127.0.0.1", PORT={server["port"]}, PASSWORD="{server["password"]}"')


def test_jobs_that_were_running_or_waiting_at_the_dump_finish_once_after_the_steps(site, new_server):
    [migrate] = re.findall(r"`(DATABASE_URL=.*? tailcar migrate)`", PAGE)
    steps = "".join(text for _, language, text in walk.BLOCK.findall(PAGE) if language == "sh")
    use(site, site.server)
    with site.start(*WORKER):
        site.run_tasks("finished")
        site.enqueue("long", "running")
        until((site.folder / "started").exists)
        site.enqueue("atomic", "waiting")

        restored = shell(site, steps + migrate, new_server)

    assert restored.returncode == 0, restored
    use(site, new_server)
    with site.start(*WORKER):
        until(lambda: (site.folder / "started").read_text() == "once" * 2)
        (site.folder / "finish").touch()
        until(lambda: site.rows("select from tailcar_outbox.jobs having bool_and(status = 'SUCCEEDED')"))
    notes = ["atomic finished", "plain finished", "running", "waiting"]
    assert site.rows("select array(select name from note order by name)") == [[notes]]


@pytest.mark.parametrize("remedy", ["copy the rows", "leave the outbox out"])
def test_both_remedies_for_a_dump_without_data_give_a_working_outbox(site, new_server, remedy):
    migrate = 'DATABASE_URL="$NEW" tailcar migrate'
    refusal = shell(site, f"{WITHOUT_DATA.format('')}; {migrate}", new_server).stderr
    assert remedy in refusal

    if remedy == "copy the rows":
        [table] = re.findall(r"copy the rows of (\S+)", refusal)
        script = f'pg_dump --data-only --table {table} "$OLD" | psql "$NEW"'
    else:
        sql.execute(new_server, f"drop database {DATABASE} with (force)")
        postgres.ensure_database(new_server, DATABASE)
        script = WITHOUT_DATA.format("-N tailcar_outbox")

    assert shell(site, f"{script}; {migrate}", new_server).returncode == 0
    use(site, new_server)
    with site.start(*WORKER):
        site.run_tasks("copied")
