"""A fresh deploy: every function works with the rights of its role, and the alarms watch metrics that are emitted."""

import json
import unittest

import pytest

from e2e.support import alarms, emitted
from e2e.support.deployment import fresh
from e2e.template.translated import properties
from tools.stack import smoke
from tools.stack.paths import PROJECT
from tools.stack.rehearsal import session

SCHEDULED = ("reconciler", "sweeper", "janitor", "monitor")


@pytest.fixture(scope="module", autouse=True)
def deployed(built):
    global STACK
    with fresh(built) as STACK:
        STACK.do("collector", session.replay(0, session.LENGTH_MIN - 1))
        STACK.finish()
        for function in SCHEDULED:
            STACK.do(function)
        yield


class Alarms(unittest.TestCase):
    def test_each_alarm_watches_a_metric_that_this_run_emitted_with_the_same_dimensions(self):
        seen = {point[:3] for point in emitted.points(STACK.now)}
        for name, alarm in properties("AWS::CloudWatch::Alarm", **session.PARAMETERS).items():
            if name.startswith("Model"):  # no model is configured here; tests/e2e/model tests these metrics
                continue
            with self.subTest(name):
                self.assertIn(emitted.series_of(alarm), seen)

    def test_every_emitted_metric_is_used_by_an_alarm_or_the_dashboard(self):
        (dashboard,) = properties("AWS::CloudWatch::Dashboard").values()
        watched = {alarm["MetricName"] for alarm in properties("AWS::CloudWatch::Alarm", **session.PARAMETERS).values()}
        unused = {point.metric for point in emitted.points(STACK.now)} - watched
        self.assertEqual([name for name in unused if f'"{name}"' not in dashboard["DashboardBody"]], [])

    def test_dead_job_sends_a_message_to_the_alarm_topic(self):
        inbox = alarms.subscribe(STACK.now, "tailcar")
        STACK.rows("""select tailcar_enqueue_job('explain', key => 'dead');
                      select tailcar_record_death(outbox, 'DLQ', null) from outbox where destination = 'explain'""")
        self.addCleanup(STACK.rows, "delete from job where job_key = 'dead'")

        message = alarms.after_monitor(STACK.now, inbox, "DeadJobs")

        self.assertIn("Destination explain has dead jobs", message["AlarmDescription"])


class Pipeline(unittest.TestCase):
    def test_everything_that_was_collected_is_done_and_explained(self):
        self.assertEqual(set(STACK.jobs()), {"SUCCEEDED"})
        # The event files also invoke the collector's schedule, which closes the windows of the last hour.
        collected = "select count(*) from collection_window where session_date = '2018-04-04'"
        self.assertEqual(STACK.count(collected), session.LENGTH_MIN)
        self.assertEqual(STACK.count("select count(*) from price_trigger"), 1)
        self.assertEqual(STACK.count("select count(*) from explanation"), 1)
        self.assertGreater(STACK.count("select count(*) from news_finding"), 0)

    def test_each_function_has_a_bootstrap_of_its_own(self):
        functions = STACK.client("lambda").list_functions()["Functions"]
        self.assertEqual(len({function["CodeSha256"] for function in functions}), len(functions))

    def test_each_function_answers_its_event_file(self):
        for file in sorted((PROJECT / "docs/events").glob("*.json")):
            with self.subTest(file.stem):
                answer, failed = STACK.invoke(file.stem, json.loads(file.read_text()))
                # A message without a job is returned as a failure, which may fail the whole invocation.
                self.assertTrue(not failed or "consumer" in file.stem, answer)


class Smoke(unittest.TestCase):
    def test_smoke_sees_everything_repaired_and_leaves_nothing_behind(self):
        STACK.finish()
        before = self.traces()
        self.assertFalse(smoke.run(STACK.now, "tailcar"))
        self.assertEqual(self.traces(), before)

    def traces(self):
        """Everything that a run could leave: rows, messages, and versions of objects."""
        tables = [
            name for (name,) in STACK.rows("select tablename::text from pg_tables where schemaname in ('public', 'tailcar_outbox')")
        ]
        # The reconciler adds to the charts each minute.
        tables = set(tables) - {"tailcar_throughput", "tailcar_type_throughput", "tailcar_backlog"}
        versions = STACK.client("s3").list_object_versions(Bucket=STACK.now["bucket"])
        rows = {table: STACK.count(f"select count(*) from {table}") for table in tables}
        return rows, STACK.waiting(), len(versions.get("Versions", [])) + len(versions.get("DeleteMarkers", []))
