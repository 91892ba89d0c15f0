"""The release's examples and the programs of its tutorial and README, unchanged, on today's crates."""

import os
import signal
import subprocess
import threading

from tools.compat.examples import SHOP, on_todays_crates
from tools.compat.suite import ReleaseTest, only
from tools.stack import servers, sql
from tools.stack.rehearsal.release import FIRST, RELEASES

PATIENCE_S = 120


class Examples(ReleaseTest):
    def test_released_examples_build_and_pass_their_tests(self):
        # With an integration test Cargo also builds the functions of its package.
        names = ["documents", "orders", "released_types", *(["greetings"] if self.release == FIRST else [])]
        with servers.temporary() as (now, path):
            on_todays_crates(self.release).cargo("test", *(f"--test={name}" for name in names), **servers.variables(now, path))

    @only(*RELEASES[1:])
    def test_programs_of_the_released_readme_and_tutorial_run_their_jobs(self):
        examples = on_todays_crates(self.release)
        with servers.temporary() as (now, path):
            variables = servers.variables(now, path) | {"TAILCAR_PORT": "0"}
            sql.execute(now["postgres"], SHOP["migrations/0001_shop.sql"], servers.DATABASE)
            examples.cargo("test", "--test=tutorial", **variables)
            examples.cargo("build", "--bin=welcome", "--bin=sign-up", "--bin=worker", **variables)

            self.assert_prints(examples.program("welcome"), "Welcome, user 17!", variables)
            subprocess.check_call(examples.program("sign-up"), env=os.environ | variables)
            self.assert_prints(examples.program("worker"), "mail to user 1", variables)

            self.assertEqual(sql.execute(now["postgres"], "select cents from account", servers.DATABASE), [[500]])

    def assert_prints(self, program, line, variables):
        """And that it then ends at Ctrl-C."""
        with subprocess.Popen(program, env=os.environ | variables, stdout=subprocess.PIPE, text=True) as running:
            limit = threading.Timer(PATIENCE_S, running.kill)
            limit.start()
            self.addCleanup(limit.cancel)
            self.assertIn(f"{line}\n", running.stdout)
            running.send_signal(signal.SIGINT)
            running.communicate()
            self.assertEqual(running.returncode, 0)
