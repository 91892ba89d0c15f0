"""The README's program, the web service with a worker, and the tutorial, from git and from the packages."""

import json
import re
import subprocess
import urllib.request

import pytest

from e2e.support import pgbouncer
from e2e.support.programs import interrupt, running, until
from tools.stack import postgres, sql, walk
from tools.stack.paths import PROJECT
from tools.stack.process import free_port

from .service import FILES, TUTORIAL

WORKERS = PROJECT / "docs/workers.md"
JOBS = 1000
FINISHED = "select count(*) from tailcar_outbox.jobs where status = 'SUCCEEDED'"


class TestReadme:
    def test_program_of_40_lines_runs_its_job_serves_its_pages_and_refuses_a_misspelt_field(self, service):
        port = free_port(service.folder)
        sections = (PROJECT / "README.md").read_text().split("\n## ")
        service.write("steps.md", next(each for each in sections if each.startswith("Add it to your service")))
        service.write("Cargo.toml", '[package]\nname = "shop"\nedition = "2024"\n')
        walk.follow(service.folder / "steps.md", service.folder, service.environment)
        source = (service.folder / "src/bin/welcome.rs").read_text()
        assert len(source.splitlines()) <= 40

        service.run(program := service.build("welcome"), "sign-up")
        with running(program, env=service.environment | {"TAILCAR_PORT": str(port)}) as (process, log):
            until(lambda: "Welcome, user 17!" in log.read_text())
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/pipeline") as page:
                assert "welcome" in page.read().decode()
            interrupt(process)
        assert (service.value(FINISHED), service.value("select count(*) from voucher")) == (1, 1)

        service.write("src/bin/welcome.rs", source.replace("user_id: 17", "userid: 17"))
        with pytest.raises(subprocess.CalledProcessError) as refused:
            service.build("welcome", "--message-format=json")
        assert "has no field named `userid`" in refused.value.output


class TestWebService:
    def test_from_git(self, service):
        self.assert_runs_its_job_without_aws_and_stops_at_sigterm(service, WORKERS.read_text())

    def test_from_the_package(self, service, packages):
        page = WORKERS.read_text().replace('tailcar --git "$TAILCAR"', f"--path {packages['tailcar']}")
        self.assert_runs_its_job_without_aws_and_stops_at_sigterm(service, page)

    def assert_runs_its_job_without_aws_and_stops_at_sigterm(self, service, page):
        address = f"127.0.0.1:{free_port(service.folder)}"
        sql.execute(service.server, FILES["migrations/0001_shop.sql"], service.database)
        service.write("steps.md", page)
        walk.follow(service.folder / "steps.md", service.folder, service.environment)
        assert re.findall(r'name = "((?:aws|lambda)[-_].*)"', (service.folder / "Cargo.lock").read_text()) == []

        def get(path, data=None):
            with urllib.request.urlopen(f"http://{address}{path}", data) as response:
                return response.read().decode()

        with running(service.build("shop"), env=service.environment | {"ADDRESS": address}) as (process, log):
            until(lambda: "the worker runs" in log.read_text())
            assert get("/accounts", b"") == "1"
            until(lambda: 'destination="welcome",outcome="done"} 1' in get("/pipeline/metrics"))
            assert get("/pipeline/health") == "running"
            process.terminate()
            assert process.wait(60) == 0
            assert log.read_text().count("Welcome, user 1!") == 1


class TestTutorial:
    @pytest.fixture(autouse=True)
    def migrated(self, service):
        self.service = service
        self.migrate = self.service.build("migrate")
        self.service.run(self.migrate)

    def test_from_git_directly_and_through_a_pooler(self, service):
        walk.follow(TUTORIAL, service.folder, service.environment)
        program = service.build("jobs")

        self.assert_kills_lose_and_double_nothing(program)
        with pgbouncer.running(pgbouncer.find(), service.server, service.folder) as port:
            url = postgres.url(service.server | {"port": port}, service.database)
            service.environment |= {"DATABASE_URL": url, "DATABASE_POOLER": "transaction"}
            service.run(service.build("sign-up"))
            self.assert_kills_lose_and_double_nothing(program)

    def test_from_the_packages_with_a_subscriber_of_its_own(self, service, packages):
        service.write(".cargo/config.toml", f"patch.crates-io.tailcar.path = '{packages['tailcar']}'")
        page = re.sub(r'(\S+) --git "\$TAILCAR"', lambda found: f"--path {packages[found[1]]}", TUTORIAL.read_text())
        service.write("steps.md", page.replace("    shop::jobs::", "    tracing_subscriber::fmt().init();\n    shop::jobs::"))
        service.run("cargo", "add", "--quiet", "--path", packages["tailcar-cli"])
        service.run("cargo", "add", "--quiet", "either", "--features=use_std")  # to share the AWS SDK with the test above
        walk.follow(service.folder / "steps.md", service.folder, service.environment)

        self.assert_kills_lose_and_double_nothing(service.build("jobs"))

        status = json.loads(service.run(service.build("tailcar", "-ptailcar-cli", "-pshop"), "status"))
        assert [(each["destination"], each["unfinished"]) for each in status["destinations"]] == [("accounts", 0)]

    def assert_kills_lose_and_double_nothing(self, program):
        service = self.service
        before, began = service.value(FINISHED), service.value("select now()::text")
        service.value(f"""
            with new as (insert into account (cents) select 0 from generate_series(1, {JOBS}) returning user_id)
            select count(*) from new, tailcar_outbox.tailcar_enqueue_job('bonus', to_jsonb(new), destination => 'accounts')""")
        # Each bonus has a mail as its follow-up job.
        total = 2 * service.value("select count(*) from account")

        for finished in [*range(before + 100, total, 400), total]:
            with running(program, env=service.environment | {"FUNCTION_TIMEOUT_SECONDS": "6"}):
                until(lambda finished=finished: service.value(FINISHED) >= finished)

        assert service.value("select array_agg(distinct cents) from account") == [500]
        assert service.value("select count(*) from tailcar_outbox.job") == total
        interrupted = f"select count(*) from tailcar_outbox.jobs where attempt_count > 1 and created_at > '{began}'"
        assert service.value(interrupted) > 0, "no kill hit a running job"
        assert service.value("select array_agg(title) from job") == ["plumber"]
        subprocess.check_call(self.migrate, env={"DATABASE_URL": service.url})
