"""The manual's examples for other drivers, languages and migration tools, with the real drivers."""

import hashlib
import itertools
import re
import subprocess
import sys
from pathlib import Path

import pytest

from e2e.support.programs import running, until
from tools.stack import sql, tools, walk
from tools.stack.paths import HOME, PROJECT

from .service import FILES

USER_ID = 2**53 + 1  # more than a number in JavaScript holds

ENGINE = """
import os, sqlalchemy.orm
engine = sqlalchemy.create_engine(os.environ["DATABASE_URL"].replace("postgres:", "postgresql+psycopg:", 1))
"""
DJANGO = """
import os, django.conf, psycopg
options = psycopg.conninfo.conninfo_to_dict(os.environ["DATABASE_URL"])
default = {"ENGINE": "django.db.backends.postgresql", "NAME": options.pop("dbname"), "OPTIONS": options}
django.conf.settings.configure(DATABASES={"default": default})
"""
WRITERS = {
    "psycopg": "import os, psycopg, with_psycopg; with_psycopg.sign_up(psycopg.connect(os.environ['DATABASE_URL']), USER_ID)",
    "sqlalchemy": ENGINE + "import with_sqlalchemy; with_sqlalchemy.sign_up(sqlalchemy.orm.Session(engine), USER_ID)",
    "django": DJANGO + "import with_django; with_django.sign_up(USER_ID)",
    "pg": """import pg from "pg"; import { signUp } from "./with_pg.mjs";
             const client = new pg.Client(process.env.DATABASE_URL); await client.connect();
             await signUp(client, (await client.query("select USER_ID::bigint as id")).rows[0].id); await client.end();""",
}
RUST_DRIVERS = """\
[package]
name = "shop"
edition = "2024"

[dependencies]
anyhow = "1"
diesel = { version = "2", features = ["postgres", "r2d2"] }
sea-orm = { version = "2", default-features = false, features = ["sqlx-postgres", "runtime-tokio"] }
serde = { version = "1", features = ["derive"] }
sqlx = { version = "0.8", features = ["postgres", "runtime-tokio"] }
tokio = { version = "1", features = ["full"] }
tokio-postgres = "0.7"
"""
# Holds a handler at the moment that the table names: within its finish statement, or within its commit.
GATE = """
create table gate (moment text);
create function wait_at_gate() returns trigger language plpgsql security definer as $$ begin
    while exists (select from public.gate where moment = tg_name) loop perform pg_sleep(0.05); end loop;
    return null;
end $$;
create trigger "before" after insert on tailcar_outbox.job_success for each row execute function wait_at_gate();
create constraint trigger during after update on account initially deferred for each row execute function wait_at_gate();
"""
AT_GATE = "select exists (select from pg_stat_activity where wait_event = 'PgSleep' and query !~ 'await_work')"
DONE = "select status = 'SUCCEEDED' from tailcar_outbox.jobs"
MIGRATORS = {
    "Alembic": f"""{ENGINE}
from alembic import migration, operations
with engine.begin() as connection:
    op = operations.Operations(migration.MigrationContext.configure(connection))
    DOCUMENTED
""",
    "Django": f"""{DJANGO}
from django.db import connection, migrations
with connection.schema_editor() as editor:
    DOCUMENTED.database_forwards("shop", editor, None, None)
""",
}


@pytest.fixture(scope="module")
def python(scratch):
    folder = scratch()
    subprocess.check_call([sys.executable, "-m", "venv", folder])
    tools.install(["-r", Path(__file__).with_name("requirements.txt")], HOME / "logs/drivers.log", folder)
    return folder / "bin/python"


@pytest.fixture(scope="module")
def printed():
    return subprocess.check_output(["cargo", "run", "--quiet", "--bin=tailcar", "migrate", "--print"], cwd=PROJECT, text=True)


class TestDrivers:
    def test_every_driver_writes_the_same_job_with_the_one_grant(self, service, printed, python, subtests):
        grants = f"create role app login in role tailcar_{service.database}_writer; grant insert on account to app"
        sql.execute(service.server, FILES["migrations/0001_shop.sql"] + printed + grants, service.database)
        service.environment["DATABASE_URL"] = service.url.replace("//postgres", "//app")
        walk.follow(PROJECT / "docs/protocol.md", service.folder, service.environment)
        service.run("npm", "install", "--silent", "--ignore-scripts", "--prefix=.", "pg@8")
        job_id = hashlib.sha256(f'{{"job_type":"welcome","key":"user:{USER_ID}"}}'.encode()).hexdigest()

        for driver, script in WRITERS.items():
            with subtests.test(driver):
                sql.execute(service.server, "delete from account; delete from tailcar_outbox.job", service.database)
                interpreter = ["node", "--input-type=module", "-e"] if driver == "pg" else [python, "-c"]
                service.run(*interpreter, script.replace("USER_ID", str(USER_ID)))
                jobs = service.value("select json_object_agg(job_id, payload) from tailcar_outbox.job, account")
                assert jobs == {job_id: {"user_id": USER_ID}}

    def test_every_rust_driver_enqueues_a_typed_job_in_its_own_transaction(self, service, printed):
        sql.execute(service.server, printed + f"create role rust login in role tailcar_{service.database}_writer", service.database)
        service.environment["DATABASE_URL"] = service.url.replace("//postgres", "//rust")
        service.write("Cargo.toml", RUST_DRIVERS)
        walk.follow(PROJECT / "docs/jobs/drivers.md", service.folder, service.environment)
        modules = "".join(f"mod {file.stem};" for file in service.folder.glob("src/with_*.rs"))
        service.write("src/main.rs", Path(__file__).with_name("drivers.rs").read_text() + modules)
        service.run("cargo", "add", "--quiet", "tailcar", "--git", service.environment["TAILCAR"], "--no-default-features")

        said = service.run("sh", "-c", 'TAILCAR_WAKE_URL=http://127.0.0.1:1/0/wake "$0" 2>&1', service.build("shop"))

        assert said.count("TAILCAR_WAKE_URL requires the `lambda` feature") == 1
        jobs = "select json_object_agg(job_key, json_build_array(payload, destination, max_attempts)) from tailcar_outbox.jobs"
        job = [{"user_id": USER_ID}, "mail", 3]
        assert service.value(jobs) == dict.fromkeys(("sqlx", "tokio-postgres", "sea-orm", "diesel"), job)

    def test_every_rust_driver_writes_once_when_killed_before_during_or_after_its_commit(self, service, printed, subtests):
        def execute(statements):
            sql.execute(service.server, statements, service.database)

        page = PROJECT / "docs/jobs/drivers.md"
        [grant] = re.findall(r"(?m)^grant .*", page.read_text())
        execute(FILES["migrations/0001_shop.sql"] + printed)
        execute(f"{GATE} create role my_service login; grant select, update on account to my_service; {grant}")
        service.environment["HANDLER_URL"] = service.url.replace("//postgres", "//my_service")
        service.write("Cargo.toml", RUST_DRIVERS)
        walk.follow(page, service.folder, service.environment)
        modules = "".join(f"mod {file.stem};" for file in service.folder.glob("src/bonus_*.rs"))
        service.write("src/main.rs", Path(__file__).with_name("finishing.rs").read_text() + modules)
        source = ["--git", service.environment["TAILCAR"], "--no-default-features", "--features=worker"]
        service.run("cargo", "add", "--quiet", "tailcar", *source)
        worker = service.build("shop")

        for driver, moment in itertools.product(("sqlx", "tokio-postgres", "sea-orm", "diesel"), ("before", "during", "after")):
            with subtests.test(f"{driver}, {moment}"):
                execute(f"""delete from account; delete from tailcar_outbox.job;
                            insert into account values (17); insert into gate values ('{moment}');
                            select tailcar_outbox.tailcar_enqueue_job('bonus', jsonb_build_object('user_id', 17))""")
                with running([worker, driver], env=service.environment):
                    until(lambda moment=moment: service.value(DONE if moment == "after" else AT_GATE))
                execute("delete from gate")
                with running([worker, driver], env=service.environment):
                    until(lambda: service.value(DONE))

                ended = service.value("select json_build_array(cents, attempt_count) from account, tailcar_outbox.jobs")
                assert ended == [500, 2 if moment == "before" else 1]

    @pytest.mark.parametrize("tool", MIGRATORS)
    def test_migration_tools_apply_the_printed_sql_as_documented(self, service, printed, python, tool):
        service.write("tailcar.sql", printed)
        documented = re.search(rf"\| {tool} \| `(.*?)`", (PROJECT / "docs/database.md").read_text())[1]
        service.run(python, "-c", "sql = open('tailcar.sql').read()" + MIGRATORS[tool].replace("DOCUMENTED", documented))
        assert service.value("select outcome from tailcar_outbox.tailcar_enqueue_job('welcome')") == "CREATED"
