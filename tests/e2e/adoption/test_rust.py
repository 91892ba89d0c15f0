"""The README's program, the web service with a worker, and the tutorial, from git and from the packages."""

import json
import re
import signal
import subprocess
import time
import unittest
import urllib.request
from contextlib import contextmanager

from tools.adoption.service import FILES, Service, packages, scratch, server
from tools.database import pgbouncer
from tools.stack import postgres, sql, walk
from tools.stack.paths import PROJECT
from tools.stack.process import free_port

TUTORIAL = PROJECT / "docs/extending.md"
WORKERS = PROJECT / "docs/workers.md"
JOBS = 1000
FINISHED = "select count(*) from tailcar_outbox.job where status = 'SUCCEEDED'"


def until(condition):
    deadline = time.monotonic() + 120
    while not (found := condition()):
        assert time.monotonic() < deadline, "still waiting after two minutes"
        time.sleep(0.01)
    return found


@contextmanager
def running(service, program, **variables):
    log = service.folder / "run.log"
    with log.open("w") as output, subprocess.Popen(program, env=service.environment | variables, stdout=output) as process:
        try:
            yield process, log
        finally:
            process.kill()


class Readme(unittest.TestCase):
    def test_program_of_40_lines_runs_its_job_serves_its_pages_and_refuses_a_misspelt_field(self):
        service = Service()
        port = free_port(scratch())
        service.write("steps.md", (PROJECT / "README.md").read_text().split("\n## ")[1].replace(":4781", f":{port}"))
        service.write("Cargo.toml", '[package]\nname = "shop"\nedition = "2024"\n')
        walk.follow(service.folder / "steps.md", service.folder, service.environment)
        source = (service.folder / "src/bin/welcome.rs").read_text()
        self.assertLessEqual(len(source.splitlines()), 40)

        with running(service, service.build("welcome")) as (process, log):
            until(lambda: "Welcome, user 17!" in log.read_text())
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/pipeline") as page:
                self.assertIn("welcome", page.read().decode())
            process.send_signal(signal.SIGINT)
            self.assertEqual(process.wait(60), 0)
        self.assertEqual(service.value(FINISHED), 1)

        service.write("src/bin/welcome.rs", source.replace("user_id: 17", "userid: 17"))
        with self.assertRaises(subprocess.CalledProcessError) as refused:
            service.build("welcome", "--message-format=json")
        self.assertIn("has no field named `userid`", refused.exception.output)


class WebService(unittest.TestCase):
    def test_from_git(self):
        self.assert_runs_its_job_without_aws_and_stops_at_sigterm(WORKERS.read_text())

    def test_from_the_package(self):
        page = WORKERS.read_text().replace('tailcar --git "$TAILCAR"', f"--path {packages()['tailcar']}")
        self.assert_runs_its_job_without_aws_and_stops_at_sigterm(page)

    def assert_runs_its_job_without_aws_and_stops_at_sigterm(self, page):
        service, address = Service(), f"127.0.0.1:{free_port(scratch())}"
        sql.execute(server(), FILES["migrations/0001_shop.sql"], service.database)
        service.write("steps.md", page)
        walk.follow(service.folder / "steps.md", service.folder, service.environment)
        self.assertEqual(re.findall(r'name = "((?:aws|lambda)[-_].*)"', (service.folder / "Cargo.lock").read_text()), [])

        def get(path, data=None):
            with urllib.request.urlopen(f"http://{address}{path}", data) as response:
                return response.read().decode()

        with running(service, service.build("shop"), ADDRESS=address) as (process, log):
            until(lambda: "the worker runs" in log.read_text())
            self.assertEqual(get("/accounts", b""), "1")
            until(lambda: 'destination="welcome",outcome="done"} 1' in get("/pipeline/metrics"))
            self.assertEqual(get("/pipeline/health"), "running")
            process.terminate()
            self.assertEqual(process.wait(60), 0)
        self.assertEqual(log.read_text().count("Welcome, user 1!"), 1)


class Tutorial(unittest.TestCase):
    def setUp(self):
        self.service = Service()
        self.migrate = self.service.build("migrate")
        self.service.run(self.migrate)

    def test_from_git_directly_and_through_a_pooler(self):
        service = self.service
        walk.follow(TUTORIAL, service.folder, service.environment)
        worker = service.build("worker")

        self.assert_kills_lose_and_double_nothing(worker)
        with pgbouncer.running(pgbouncer.find(), server(), service.folder) as port:
            url = postgres.url(server() | {"port": port}, service.database)
            service.environment |= {"DATABASE_URL": url, "DATABASE_POOLER": "transaction"}
            service.run(service.build("sign-up"))
            self.assert_kills_lose_and_double_nothing(worker)

    def test_from_git_by_the_earlier_package_names(self):
        service = self.service
        for name in ("testkit", "cli"):
            service.run("cargo", "add", "--quiet", name, "--git", service.environment["TAILCAR"])
        service.write("src/lib.rs", "pub use {cli::signed, testkit::{HandlerKit, Inbox, handler, template}};")
        self.assertIn("do $tailcar$", service.run(service.build("tailcar", "-pcli", "-pshop"), "migrate", "--print"))

    def test_from_the_packages_with_a_subscriber_of_its_own(self):
        service, crates = self.service, packages()
        service.write(".cargo/config.toml", f"patch.crates-io.tailcar.path = '{crates['tailcar']}'")
        page = re.sub(r'(\S+) --git "\$TAILCAR"', lambda found: f"--path {crates[found[1]]}", TUTORIAL.read_text())
        service.write("steps.md", page.replace("    shop::jobs::", "    tracing_subscriber::fmt().init();\n    shop::jobs::"))
        service.run("cargo", "add", "--quiet", "--path", crates["tailcar-cli"])
        walk.follow(service.folder / "steps.md", service.folder, service.environment)

        self.assert_kills_lose_and_double_nothing(service.build("worker"))

        status = json.loads(service.run(service.build("tailcar", "-ptailcar-cli", "-pshop"), "status"))
        self.assertEqual([(each["destination"], each["unfinished"]) for each in status["destinations"]], [("accounts", 0)])

    def assert_kills_lose_and_double_nothing(self, worker):
        service = self.service
        before, began = service.value(FINISHED), service.value("select now()::text")
        service.value(f"""
            with new as (insert into account (cents) select 0 from generate_series(1, {JOBS}) returning user_id)
            select count(*) from new, tailcar_outbox.tailcar_enqueue_job('bonus', to_jsonb(new), destination => 'accounts')""")
        # Each bonus has a mail as its follow-up job.
        total = 2 * service.value("select count(*) from account")

        for finished in [*range(before + 100, total, 400), total]:
            with running(service, worker, FUNCTION_TIMEOUT_SECONDS="6"):
                until(lambda finished=finished: service.value(FINISHED) >= finished)

        self.assertEqual(service.value("select array_agg(distinct cents) from account"), [500])
        self.assertEqual(service.value("select count(*) from tailcar_outbox.job"), total)
        interrupted = f"select count(*) from tailcar_outbox.job where attempt_count > 1 and created_at > '{began}'"
        self.assertGreater(service.value(interrupted), 0, "no kill hit a running job")
        self.assertEqual(service.value("select array_agg(title) from job"), ["plumber"])
        subprocess.check_call(self.migrate, env={"DATABASE_URL": service.url})
