"""Under `manage.py`, the worker follows Django's login, and the job that is running meanwhile does not notice."""

import shutil
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest

from e2e.support.programs import until
from tools.stack import postgres, sql

WORKER = ("python", "manage.py", "tailcar", "worker", "--processes=2")
# As the backends for IAM and Vault do, it fetches a password for each connection.
BACKEND = """
from pathlib import Path
from django.db.backends.postgresql import base
class DatabaseWrapper(base.DatabaseWrapper):
    def get_connection_params(self):
        return super().get_connection_params() | {"password": Path("password").read_text()}
"""
PASSWORD_SOURCES = {
    "settings": 'PASSWORD=Path("password").read_text()',
    "passfile": 'OPTIONS={"passfile": "passfile"}',
    "backend": 'ENGINE="shop"',
}


def store(site, password):
    (site.folder / "password").write_text(password)
    (site.folder / "passfile").touch(mode=0o600)
    (site.folder / "passfile").write_text(f"*:*:*:*:{password}\n")


def change_password(site):
    site.rows("alter role postgres password 'hunter2'")
    site.server["password"] = "hunter2"
    store(site, "hunter2")


@contextmanager
def beside_a_long_job(site):
    with site.start(*WORKER) as log:
        site.enqueue("long", "long")
        until((site.folder / "started").exists)
        site.run_tasks("before")

        yield

        site.run_tasks("after")
        (site.folder / "finish").touch()
        site.finish("long")
        assert (site.folder / "started").read_text() == "once"
        assert site.server["password"] not in log.read_text() + site.arguments()


def log_in_with(site, source):
    (site.folder / "shop/base.py").write_text(BACKEND)
    store(site, site.server["password"])
    site.configure_django(f'HOST="127.0.0.1", PORT={site.server["port"]}, {PASSWORD_SOURCES[source]}')


@pytest.mark.parametrize("source", ["passfile", "backend"])
def test_worker_follows_a_password_that_django_fetches(site, source):
    log_in_with(site, source)

    with beside_a_long_job(site):
        change_password(site)
        site.cut_connections()


def test_processes_are_replaced_when_only_they_notice_that_the_settings_have_another_password(site):
    log_in_with(site, "settings")
    with site.start(*WORKER):
        site.run_tasks("before")

        change_password(site)

        site.run_tasks("after")


def test_console_follows_a_changed_password(site):
    log_in_with(site, "settings")
    with site.start("python", "manage.py", "tailcar", "open", "--port=0") as log:
        assert site.get(log)[0] == 200

        change_password(site)
        site.cut_connections()

        until(lambda: site.get(log)[0] == 200)


@pytest.mark.parametrize("old_writer", ["stops", "becomes a reader"])
def test_worker_follows_a_failover_to_another_host(site, old_writer):
    primary = site.server
    with standby_of(primary) as standby:
        hosts = f'HOST="127.0.0.1,127.0.0.1", PORT="{primary["port"]},{standby["port"]}"'
        site.configure_django(f'{hosts}, PASSWORD="{primary["password"]}", OPTIONS={{"target_session_attrs": "read-write"}}')

        with beside_a_long_job(site):
            [[written]] = site.rows("select pg_current_wal_insert_lsn()::text")
            site.rows("create table flushed ()")
            until(lambda: sql.execute(standby, f"select where pg_last_wal_replay_lsn() >= '{written}'"))
            if old_writer == "stops":
                postgres.stop(primary)
            else:
                site.rows("alter system set default_transaction_read_only = on")
                site.rows("select pg_reload_conf()")
            sql.execute(standby, "select pg_promote()")
            site.server = standby


@contextmanager
def standby_of(primary):
    folder = Path(primary["folder"]).with_name("standby")
    (folder / "postgres").mkdir(parents=True)
    shutil.chown(folder / "postgres", Path(primary["folder"]).stat().st_uid)
    (folder / "postgres/password").write_text(primary["password"])
    copy = [postgres.programs() / "pg_basebackup", "--write-recovery-conf", "--checkpoint=fast", "--no-sync"]
    where = [f"--pgdata={folder}/postgres/data", f"--dbname={postgres.url(primary, 'postgres')}"]
    subprocess.run([*copy, *where], check=True, cwd="/", **postgres.as_user())
    standby = postgres.start(folder)
    try:
        yield standby
    finally:
        postgres.stop(standby)
