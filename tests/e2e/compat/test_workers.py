"""A service in Rust and in Python, on the release and on today's code: its workers take turns on one outbox, and share it."""

import os
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest

from e2e.support.programs import interrupt, running, until
from e2e.support.release import WITH_PYTHON_WORKERS, WITH_WORKERS
from tools.stack import postgres, sql
from tools.stack.python import environment
from tools.stack.servers import DATABASE

from . import snapshot, stored
from .examples import on_todays_crates
from .workspace import TODAY

# No key prevents a second effect: only the claim does.
TABLES = """create table effect (place serial, worker text, job_type text, number int);
            create table trouble (job_type text, number int)"""


class Bank:
    SCHEMA = "tailcar_outbox"

    def __init__(self, server):
        # Nothing listens there: workers need no AWS.
        no_aws = {"AWS_ENDPOINT_URL": "http://127.0.0.1:1", "AWS_EC2_METADATA_DISABLED": "true"}
        self.server, self.variables = server, no_aws | {"DATABASE_URL": postgres.url(server, DATABASE)}
        self.environment = os.environ | self.variables
        self.rows(TABLES)

    def rows(self, statement):
        return sql.execute(self.server, f"set search_path = public, {self.SCHEMA}; {statement}", DATABASE)

    def enqueue(self, code, numbers):
        subprocess.check_call([code.program("bank"), "enqueue", *map(str, numbers)], env=self.environment)

    @contextmanager
    def worker(self, code):
        with running([code.program("bank"), "work", code.name], env=self.environment) as (process, _):
            yield
            interrupt(process)

    def in_python(self, code):
        """The options of a process that runs `bank_in_python` with that library."""
        own = {"PYTHONPATH": str(code.root / "python/src"), "WORKER": code.name}
        return {"cwd": Path(__file__).with_name("bank_in_python"), "env": environment.variables() | self.variables | own}

    def done(self, job_type):
        """The numbers, in the order of their effects."""
        return [number for (number,) in self.rows(f"select number from effect where job_type = '{job_type}' order by place")]

    def accounts(self):
        booked = self.done("booking")
        return [[number for number in booked if number % 2 == rest] for rest in (0, 1)]

    def states(self):
        return dict(
            self.rows("select job_type || ' ' || coalesce(dead_reason, tailcar_job_state(job_id)), count(*) from job group by 1")
        )

    def let_a_day_pass(self):
        """It fires no trigger. A parked job stays where it is."""
        updates = self.rows(f"""
            select format('update %I set %I = %2$I - interval ''1 day'' where %2$I < ''9999-01-01''', table_name, column_name)
              from information_schema.columns join information_schema.tables using (table_schema, table_name)
             where table_schema = '{self.SCHEMA}' and table_type = 'BASE TABLE'
               and udt_name = 'timestamptz' and is_generated = 'NEVER'""")
        self.rows(";".join(["set session_replication_role = replica", *(update for (update,) in updates)]))


class PythonBank(Bank):
    def enqueue(self, code, numbers):
        subprocess.check_call(["python", "bank.py", *map(str, numbers)], **self._migrated(code))

    @contextmanager
    def worker(self, code):
        with running([code.program("tailcar"), "worker", "bank", "--processes=2"], **self._migrated(code)) as (process, _):
            yield
            interrupt(process)

    def _migrated(self, code):
        """Migrates, as the program in Rust does first; returns the options of a process with that library."""
        subprocess.check_call([code.program("tailcar"), "migrate"], env=self.environment)
        return self.in_python(code)


@pytest.mark.releases(*WITH_WORKERS)
class TestRust:
    @pytest.fixture
    def bank(self, server):
        return Bank(server)

    @pytest.fixture
    def new(self, release, old):
        new = on_todays_crates(release)
        old.build("bank", "tailcar")
        new.build("bank")
        return new

    @pytest.mark.parametrize("step", ["upgrade", "rollback"])
    def test_parked_blocked_and_debounced_jobs_keep_waiting_and_then_run_once(self, bank, release, old, new, step):
        first, second = (old, new) if step == "upgrade" else (new, old)
        waiting = {"booking REFUSED": 1, "booking queued": 1, "export queued": 2, "index queued": 5}
        left = waiting | {"booking succeeded": 3, "export succeeded": 3, "mail succeeded": 5}
        bank.rows("insert into trouble values ('booking', 1)")
        bank.enqueue(first, range(5))
        with bank.worker(first):
            until(lambda: bank.states() == left)
        if step == "upgrade":
            stored.keep(release, "bank", bank.server)
        tables = snapshot.columns(bank)
        before = snapshot.rows(bank, tables) | snapshot.grants(bank)

        bank.enqueue(second, range(5))

        assert before - snapshot.rows(bank, tables) - snapshot.grants(bank) == set(), "lost in the migration"
        assert bank.states() == left, "both versions compute the same ids"
        with bank.worker(second):
            bank.enqueue(second, [6])
            until(lambda: 6 in bank.done("booking") and 6 in bank.done("mail"))
        assert (bank.accounts(), len(bank.done("export")), bank.done("index")) == ([[0, 2, 4, 6], []], 3, [])

        [[dead]] = bank.rows("truncate trouble; select job_id from job where dead_reason = 'REFUSED'")
        subprocess.check_call([old.program("tailcar"), "redrive", dead, "--why=repaired", "--yes"], env=bank.environment)
        bank.let_a_day_pass()
        with bank.worker(second):
            until(lambda: not bank.rows("select from job where finished_at is null"))

        assert bank.accounts() == [[0, 2, 4, 6], [1, 3]]
        assert sorted(bank.done("export")) == sorted(bank.done("mail")) == [0, 1, 2, 3, 4, 6]
        assert (bank.done("index"), bank.states()["index STALE"]) == ([6], 5)

    def test_worker_of_the_release_runs_through_the_migration_and_beside_today_s(self, bank, old, new):
        numbers = []

        def enqueue_more(writer):
            numbers.extend(more := range(len(numbers), len(numbers) + 10))
            bank.enqueue(writer, more)

        def both_have_worked():
            enqueue_more(old)
            enqueue_more(new)
            until(lambda: min(len(bank.done("booking")), len(bank.done("mail"))) >= len(numbers))
            return len(bank.rows("select distinct worker, job_type from effect where number >= 20")) >= 4

        enqueue_more(old)
        with bank.worker(old):
            until(lambda: bank.done("mail"))
            with bank.worker(new):
                until(both_have_worked)

        assert bank.accounts() == [numbers[::2], numbers[1::2]]
        assert sorted(bank.done("mail")) == numbers
        assert (len(bank.done("export")), bank.done("index")) == (3, [])


@pytest.mark.releases(*WITH_PYTHON_WORKERS)
class TestPython(TestRust):
    @pytest.fixture
    def bank(self, server):
        return PythonBank(server)

    @pytest.fixture
    def new(self, old):
        for workspace in (old, TODAY):
            workspace.build("tailcar")
        return TODAY
