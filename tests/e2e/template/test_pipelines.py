"""The other tests of this package, again on the examples' templates and on each kind that can be generated."""

import atexit
import json
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest.mock import patch

from tools.stack import filled, scaffold, template, tools
from tools.stack.paths import PROJECT, TEMPLATE

from . import translated

FOLDER = Path(tempfile.mkdtemp(prefix="tailcar-templates-"))
atexit.register(shutil.rmtree, FOLDER)


def written(name, text):
    (FOLDER / name).write_text(text)
    return FOLDER / name


EXAMPLES = sorted(PROJECT.glob("examples/*/template.yaml"))
BINARIES = written("binaries.yaml", scaffold.template("shop", ["mail", "big-orders"]))
FULL = written("full.yaml", scaffold.render("pipeline", "shop", ["a", "no"], event_queues=["audit.fifo", "b"], artifacts=True))
ONLY_EVENTS = written("events.yaml", scaffold.render("pipeline", "shop", [], event_queues=["audit"]))
DESTINATIONS = {"mail": {"max_receives": 20}, "video": {"max_receives": 20, "for_workers": True}}
PIPELINE = {"kind": "pipeline", "name": "shop", "code_uri": ".", "destinations": DESTINATIONS, "artifacts": True}
WITH_WORKERS = written("workers.yaml", scaffold.tailcar("init", "--print", json.dumps(PIPELINE)))
PYTHON = {"app": "shop.jobs:pipeline", "runtime": "python3.13"}
IN_PYTHON = written("python.yaml", scaffold.render("pipeline", "shop", ["mail"], python=PYTHON))


def shared_tests():
    names = [f"{__package__}.{file.stem}" for file in Path(__file__).parent.glob("test_*.py") if file.stem != Path(__file__).stem]
    tests = (test for module in unittest.TestLoader().loadTestsFromNames(names) for case in module for test in case)
    return [test for test in tests if getattr(getattr(test, test._testMethodName), "applies", lambda: True)()]


class Pipelines(unittest.TestCase):
    def test_every_template_passes_the_tests_of_the_market_s(self):
        for file in (*EXAMPLES, BINARIES, FULL, IN_PYTHON):
            with self.subTest(file), patch.object(translated, "FILE", file):
                result = unittest.TestSuite(shared_tests()).run(unittest.TestResult())
                self.assertGreater(result.testsRun, 30)
                self.assertTrue(result.wasSuccessful(), "".join(f"\n{a}\n{b}" for a, b in result.failures + result.errors))

    @unittest.skipUnless(tools.tool("cfn-lint").exists(), "needs cfn-lint, which `make check` installs")
    def test_linter_finds_nothing(self):
        generated = [BINARIES, FULL, ONLY_EVENTS, WITH_WORKERS, IN_PYTHON]
        command = [tools.tool("cfn-lint"), "--regions", "us-east-1", "--", *EXAMPLES, *generated]
        linted = subprocess.run(command, capture_output=True, text=True, check=False)
        self.assertEqual(linted.returncode, 0, linted.stdout)

    def test_destination_that_is_left_to_workers_has_a_policy_in_place_of_its_consumer_and_keeps_the_rest(self):
        in_lambda = written("lambda.yaml", scaffold.render("pipeline", "shop", list(DESTINATIONS), artifacts=True))
        before, after = (template.translated(file)["Resources"] for file in (in_lambda, WITH_WORKERS))

        changed = {name for name in before.keys() ^ after.keys() if not name.startswith("MigratorFunctionVersion")}
        self.assertEqual({name for name in changed if not name.startswith("VideoConsumer")}, {"VideoWorkerPolicy"})
        self.assertNotIn("VideoConsumer", WITH_WORKERS.read_text())
        queue = after["VideoWorkerPolicy"]["Properties"]["PolicyDocument"]["Statement"][0]
        self.assertEqual(queue["Resource"], {"Fn::GetAtt": ["VideoQueue", "Arn"]})
        self.assertEqual(queue["Action"], ["sqs:ReceiveMessage", "sqs:DeleteMessage", "sqs:ChangeMessageVisibility"])

    def test_checked_in_templates_are_made_of_today_s_parts(self):
        for file in (TEMPLATE, *EXAMPLES):
            with self.subTest(file):
                *_, description, digest = file.read_text().splitlines()
                fresh = scaffold.tailcar("init", "--print", description.removeprefix("# Made from: "))
                self.assertEqual(digest, fresh.splitlines()[-1], "run `tailcar init` in its folder")

    def test_template_of_new_template_still_takes_a_url_in_place_of_a_secret(self):
        made = filled.resources(template.translated(BINARIES), {"DatabaseUrl": "postgres://host"})
        functions = [part["Properties"] for part in made.values() if part["Type"] == "AWS::Lambda::Function"]
        self.assertEqual({part["Environment"]["Variables"]["DATABASE_URL"] for part in functions}, {"postgres://host"})
        self.assertNotIn("secretsmanager", str(made))
        self.assertNotIn("DATABASE_SECRET_ARN", str(made))
