"""A Python stack on stand-ins for the databases of a trial. Neon's is in `python/test_tls.py`."""

import subprocess
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import parse_qs, urlsplit

import pytest

from e2e.support import gateway
from e2e.support.programs import ALL_DONE, until
from tools.stack import aws

from .steps import STACK, Steps

JOBS = """
import dataclasses, tailcar

@dataclasses.dataclass
class Look:
    pass

pipeline = tailcar.Pipeline()

@pipeline.transaction(tailcar.JobType("look", Look))
def look(job, db):
    db.execute("insert into seen default values")
"""
# Records the limits of the handler's session, and of the relay's.
SEEN = """
create table seen (limits text default concat_ws(' ', current_setting('statement_timeout'), current_setting('lock_timeout'),
                                                 current_setting('idle_in_transaction_session_timeout') <> '0'));
grant insert on seen to public;
create function see() returns trigger language plpgsql as 'begin insert into public.seen default values; return null; end';
create trigger see after update of watched_until on tailcar_outbox.lane execute function see()
"""
ENQUEUE = "select tailcar_outbox.tailcar_enqueue_job('look', '{}') from generate_series(1, 100)"
NAMES = "select distinct application_name from pg_stat_activity where usename = 'master'"
# Two relays overlap.
SCHEDULED = ("relay", "relay", "reconciler", "janitor", "monitor")


def is_token_for(user, password):
    query = parse_qs(urlsplit(f"//{password}").query)
    return query.get("DBUser") == [user] and "/rds-db/" in query["X-Amz-Credential"][0]


class TestHosted(Steps):
    @pytest.fixture(autouse=True)
    def shop(self, begin, wheels):
        project = self.project
        project.run("pip", "install", *wheels.glob("*.whl"), "psycopg[binary]")
        (project.folder / "jobs.py").write_text(JOBS)
        (project.folder / "requirements.txt").write_text(f"{next(wheels.glob('tailcar-*.whl'))}\npsycopg[binary]\n")
        project.run("tailcar", "init", "jobs", f"--stack={STACK}")
        project.rows(f"create role master login createrole createdb; alter database {project.database} owner to master")

    def at_once(self, *functions):
        with ThreadPoolExecutor(len(functions)) as threads:
            return list(threads.map(self.invoke, functions))

    def smoke(self):
        command = ["tailcar", "smoke", f"--stack={STACK}"]
        with subprocess.Popen(command, cwd=self.project.folder, env=self.project.environment) as smoking:
            until(lambda: self.invoke("relay") and smoking.poll() is not None)
        assert smoking.returncode == 0

    def test_stack_fits_into_supabases_pooler_waits_while_it_is_full_and_keeps_its_timeouts(self):
        project = self.project
        with gateway.before(project.server, lambda *login: login == ("master", "secret")) as pooler, ThreadPoolExecutor() as aside:
            login = {"username": "master", "password": "secret", "host": gateway.HOST, "port": pooler.port}
            secret = aws.keep_secret(self.now, "owner", login | {"sslrootcert": pooler.root.read_text()})
            project.run("sam", "build")
            self.deploy_built(f"DatabaseSecretArn={secret}")
            assert not pooler.clients
            project.rows(SEEN)

            def while_full(*functions):
                pooler.room, pooler.refusals = 0, 0
                invoked = aside.submit(self.at_once, *functions)
                until(lambda: pooler.refusals >= 3 * len(functions))
                pooler.room = 15
                invoked.result()

            while_full(*SCHEDULED)
            self.at_once(*SCHEDULED)
            quiet = pooler.peak
            project.rows(ENQUEUE)
            while_full("relay")
            self.relay_until(ALL_DONE)
            self.smoke()
            project.run("tailcar", "status", f"--stack={STACK}")

            print(f"connections: {quiet} when quiet, {pooler.peak} at work")
            assert quiet <= 8
            assert pooler.peak <= 14
            assert project.rows(NAMES) == [["tailcar"]]
            assert project.rows("select max(attempt_count) from tailcar_outbox.jobs") == [[1]]
            assert project.rows("select limits, count(*) > 100 from seen group by 1") == [["30s 5s t", True]]

    @pytest.mark.slow
    def test_stack_needs_neither_secret_nor_vpc_for_auroras_express_configuration(self):
        project = self.project
        project.rows("create role rds_iam; grant rds_iam to master with admin option")
        project.rows("create database new owner master")
        with gateway.before(project.server, is_token_for) as express:
            template, section = project.folder / "template.yaml", "        # >>> environment of all functions\n"
            template.write_text(template.read_text().replace(section, f"{section}        DATABASE_TLS_ROOT: {express.root}\n"))
            project.run("sam", "build")
            project.database = "new"

            self.deploy_built("DatabaseOwner=master", "DatabaseResourceId=cluster-A", f"DatabaseHost={gateway.HOST}:{express.port}")

            self.smoke()
            assert express.users >= {"master", "tailcar_new_relay_login", "tailcar_new_consumer_login"}
