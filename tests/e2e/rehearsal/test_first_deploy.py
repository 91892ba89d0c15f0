"""`sam deploy --guided`, answered like a person would, for each kind of database in docs/deploy/database.md that runs on this machine."""

import shutil
import socket
import subprocess
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

import pytest

from e2e.support.certificates import switch_on_tls
from e2e.template.translated import whole
from tools.stack import aws, deploy, postgres, sam, servers, sql, tools
from tools.stack.paths import PROJECT

WAKES_UP_AFTER_S = 40
PATIENCE_S = 120
OWN_CONFIG = ("--config-file", "samconfig.local.toml")
OWNER = f"create role owner login; alter database {servers.DATABASE} owner to owner"


class FirstDeploy(unittest.TestCase):
    @pytest.fixture(autouse=True)
    def checkout(self, servers, built):
        self.now, self.folder = servers.now, servers.folder
        # Like a fresh clone after `sam build`.
        shutil.copy(PROJECT / "samconfig.toml", self.folder)
        (self.folder / ".aws-sam").mkdir()
        (self.folder / ".aws-sam/build").symlink_to(built)
        self.server = self.now["postgres"]
        self.login = {"username": "postgres", "password": self.server["password"], "sslmode": "disable"}
        self.address = {"host": "127.0.0.1", "port": self.server["port"]}

    def test_secret_that_says_where_the_database_is_is_the_only_answer_about_it(self):
        self.is_green(self.guided({**self.login, **self.address}))

    def test_answers_stay_out_of_the_tracked_file_and_a_later_deploy_needs_none(self):
        self.is_green(self.guided({**self.login, **self.address}))
        self.assertEqual((self.folder / "samconfig.toml").read_text(), (PROJECT / "samconfig.toml").read_text())
        self.is_green(self.sam("deploy", "--parameter-overrides", "MaximumConcurrency=3", typed="y\n"))

    def test_secret_of_rds_works_with_the_endpoint(self):
        self.is_green(self.guided(self.login, DatabaseHost="{host}:{port}".format(**self.address)))

    def test_certificate_of_your_own_works_from_the_secret(self):
        root = switch_on_tls(self.server, "localhost")
        login = {"username": "postgres", "password": self.server["password"], "sslrootcert": root.read_text()}
        self.is_green(self.guided({**login, **self.address, "host": "localhost"}))

    def test_owner_who_may_not_create_roles_deploys_without_them(self):
        sql.execute(self.server, OWNER)
        self.is_green(self.guided({**self.login, **self.address, "username": "owner"}))

    def test_deploy_waits_for_a_database_that_wakes_up(self):
        postgres.stop(self.server)
        with ThreadPoolExecutor() as aside:
            deployed = aside.submit(self.guided, {**self.login, **self.address})
            with socket.create_server(("127.0.0.1", self.server["port"])) as asleep:
                asleep.settimeout(PATIENCE_S)
                asleep.accept()  # the migrator's first attempt
            time.sleep(WAKES_UP_AFTER_S)
            self.addCleanup(postgres.stop, postgres.start(self.folder))
            self.is_green(deployed.result())

    def guided(self, secret, **answers):
        """Answers the questions, most of them with Enter."""
        answers |= {"DatabaseSecretArn": aws.keep_secret(self.now, "first", secret), "AlarmEmail": "none"}
        typed = [
            *("", self.now["aws"]["AWS_REGION"]),
            *(answers.get(name, "") for name in whole()["Parameters"]),
            *("", "y", "n"),  # confirm the changes, create roles, keep what failed
            *("", "", ""),  # save the answers, the file, its environment
            "y",  # deploy these changes
        ]
        shutil.copy(self.folder / "samconfig.toml", self.folder / "samconfig.local.toml")
        return self.sam("deploy", "--guided", *OWN_CONFIG, typed="\n".join([*typed, ""]))

    def sam(self, *arguments, typed=""):
        command = [tools.tool("sam"), *arguments]
        options = {"cwd": self.folder, "env": sam.environment(self.now["aws"]), "check": False}
        return subprocess.run(command, input=typed, text=True, capture_output=True, **options)

    def is_green(self, told):
        self.assertIn("Successfully created/updated stack", told.stdout, told.stderr)
        self.assertEqual(len(deploy.describe(self.now, {})["functions"]), 14)
