"""llama.cpp's server, called by the deployed functions with their roles.

The model is far too small to read well. So these tests assert what must hold whatever it says.
"""

import json
import os
import subprocess
import time
import unittest
from contextlib import ExitStack
from unittest.mock import patch

from e2e.support import emitted
from tools.stack import aws, converse, servers, sql
from tools.stack.cargo_build import program
from tools.stack.deploy import deploy
from tools.stack.paths import PROJECT

from . import llama

EVENTS = {
    "Apple beats profit estimates": ("AAPL", "EARNINGS"),
    "Intel is sued over a patent": ("INTC", "LEGAL"),
    "Tesla recalls 120,000 cars": ("TSLA", "PRODUCT"),
}
MINUTES = {"dataset": "us8", "from": "2018-04-04T13:30:00Z", "to": "2018-04-04T13:35:00Z"}
FINDINGS = """select body, symbol, event_kind, matched, read_by
                from news_finding join news_segment using (item_id, revision, segment_index)"""


class Session(unittest.TestCase):
    """Six minutes in which Apple jumps after its news."""

    @classmethod
    def setUpClass(cls):
        stack = ExitStack()
        cls.addClassCleanup(stack.close)
        cls.entries = cls.model_entries(stack)
        now, path = stack.enter_context(servers.temporary())
        cls.folder = path.parent
        cls.write_inputs()
        aws.client(now, "secretsmanager").create_secret(Name="tailcar/model", SecretString=llama.KEY)
        parameters = {"Profile": "manual", "ConfigUri": str(cls.folder / "tailcar.toml")}
        cls.now = deploy(cls.folder, now, parameters, also=["news-consumer"])
        aws.invoke_or_fail(cls.now, cls.now["functions"]["collector"], MINUTES)
        deadline = time.monotonic() + 600
        while unfinished := cls.rows("select status, last_error from jobs where status not in ('SUCCEEDED', 'DEAD')"):
            assert time.monotonic() < deadline, unfinished
            aws.invoke_or_fail(cls.now, cls.now["functions"]["relay"], {})

    @classmethod
    def write_inputs(cls):
        titles = [*EVENTS, "Rain is expected on Sunday"]
        items = [{"id": title, "title": title, "date_published": "2018-04-04T13:31:00Z"} for title in titles]
        closes = enumerate([100, 100, 100, 110, 110, 110])
        bars = [f"2018-04-04T13:3{minute}:00Z,AAPL,{close},{close},{close},{close},1\n" for minute, close in closes]
        config = (PROJECT / "tailcar.toml").read_text().partition("[model]")[0].replace('"input/', f'"{cls.folder}/')
        for name, text in {
            "news/feed.json": json.dumps({"version": "https://jsonfeed.org/version/1.1", "items": items}),
            "bars/bars.csv": "timestamp,symbol,open,high,low,close,volume\n" + "".join(bars),
            "labelled.tsv": "text\ttypes_event\n" + "".join(f"{title}\t{kind}\n" for title, (_, kind) in EVENTS.items()),
            "tailcar.toml": f'{config}[model]\nid = "smollm2"\nmax_tokens = 100\n{cls.entries}',
        }.items():
            (cls.folder / name).parent.mkdir(exist_ok=True)
            (cls.folder / name).write_text(text)

    @classmethod
    def rows(cls, statement):
        return sql.with_outbox(cls.now["postgres"], statement, servers.DATABASE)

    def metric(self, name):
        series = ("Tailcar", name, frozenset([("Stack", "tailcar")]))
        return [point.value for point in emitted.points(self.now) if point[:3] == series]

    def score(self):
        environment = {**self.now["aws"], "TAILCAR_CONFIG": str(self.folder / "tailcar.toml")}
        command = [program("news-consumer"), "--score", self.folder / "labelled.tsv"]
        return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)


class RealModel(Session):
    @staticmethod
    def model_entries(stack):
        return f'url = "{stack.enter_context(llama.serve())}/v1"\nkey = "secret:tailcar/model"\n'

    def test_model_responds_in_the_schema_about_each_company_and_the_move(self):
        responses = [text for (text,) in self.rows("select answer from model_answer")]
        self.assertEqual(len(responses), len(EVENTS) + 1)
        self.assertLessEqual({key for text in responses if text for key in json.loads(text)}, {"findings", "sentences"})
        self.assertIn("smollm2", [finding[-1] for finding in self.rows(FINDINGS)])
        self.assertEqual(self.metric("ModelMisconfigured"), [])

    def test_no_event_is_lost_and_every_finding_quotes_its_text(self):
        findings = self.rows(FINDINGS)
        self.assertLessEqual(set(EVENTS.values()), {(symbol, kind) for _, symbol, kind, _, _ in findings})
        for text, symbol, _, matched, _ in findings:
            self.assertEqual(symbol, EVENTS[text][0])
            self.assertIn(matched.split(", ")[-1], text)

    def test_no_cause_is_invented(self):
        causes = {body.splitlines()[1] for (body,) in self.rows("select body from explanation")}
        self.assertTrue(causes)
        for cause in causes:
            self.assertRegex(cause, r"^News about AAPL may explain it:$|news that (Apple )?beats profit( estimates)? \[2\]\.$")

    def test_score_measures_it(self):
        score = self.score()
        self.assertEqual(score.returncode, 0, score.stdout + score.stderr)
        self.assertRegex(score.stdout, r"[0-2] of 3 calls failed")


class RealChooser(Session):
    @staticmethod
    def model_entries(stack):
        return RealModel.model_entries(stack) + "chooses_causes = true\nreads_news = false\n"

    def test_model_responds_with_words_and_a_number(self):
        [(response,)] = self.rows("select answer from model_answer")
        self.assertEqual(list(json.loads(response)), ["first_words", "cause"])
        self.assertEqual([model for (model,) in self.rows("select choice #>> '{answer, model}' from price_trigger")], ["smollm2"])


class RefusedModel(Session):
    """Without a server the emulator refuses every id, with the status that Bedrock has for a wrong one."""

    @staticmethod
    def model_entries(stack):
        stack.enter_context(patch.dict(os.environ, {converse.SERVER: ""}))
        return ""

    def test_rules_read_the_news_and_both_alarms_get_their_metric(self):
        found = {(symbol, kind, reader) for _, symbol, kind, _, reader in self.rows(FINDINGS)}
        self.assertEqual(found, {(*event, "rules") for event in EVENTS.values()})
        self.assertEqual([set(self.metric(name)) for name in ("ModelMisconfigured", "ModelFallbacks")], [{1}, {1}])

    def test_score_fails(self):
        score = self.score()
        self.assertEqual(score.returncode, 1)
        self.assertIn("3 of 3 calls failed", score.stdout)
