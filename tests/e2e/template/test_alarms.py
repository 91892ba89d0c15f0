"""Alarms: which exist, how they treat missing data, and that docs/alarms.md explains each.

tests/e2e/rehearsal tests that the functions emit the watched metrics.
"""

import json
import re
import unittest

from tools.stack.paths import PROJECT

from .translated import market_only, named, properties, queues

WATCHED = {
    "DeadLetterDepth",
    "FailingDestinations",
    "OldestUnfinishedJobAgeSeconds",
    "WindowAgeSeconds",
    "BarsIncomplete",
    "NewsIncomplete",
    "ModelMisconfigured",
    "ModelFallbacks",
    "RelayErrors",
    "LanesBackingOff",
}
"""Metrics of the whole stack. Stale and dismissed jobs raise no alarm."""
GAUGES = {"DeadJobs", "DeadLetterDepth", "FailingDestinations", "OldestUnfinishedJobAgeSeconds", "LanesBackingOff"}
"""The monitor's. While it is down, their alarms must not report OK."""
RATES_S = {"rate(1 minute)": 60, "rate(5 minutes)": 5 * 60, "rate(1 hour)": 60 * 60}


def alarms(**parameters):
    """An alarm on an expression gets an empty metric name, and the period of its metrics."""
    found = properties("AWS::CloudWatch::Alarm", **{"ConfigUri": "s3://bucket/tailcar.toml", **parameters})
    return {name: {"MetricName": "", "Period": 60} | alarm if "Metrics" in alarm else alarm for name, alarm in found.items()}


class Alarms(unittest.TestCase):
    @market_only
    def test_stack_that_collects_nothing_has_no_alarm_about_collecting(self):
        without = {alarm["MetricName"] for alarm in alarms(ConfigUri="").values()}
        self.assertEqual(WATCHED - without, {"WindowAgeSeconds", "BarsIncomplete", "NewsIncomplete"})

    @market_only
    def test_alarms_watch_exactly_these_metrics_and_the_heartbeats(self):
        watched = [alarm for alarm in alarms().values() if alarm["MetricName"] not in ("Heartbeat", "DeadJobs")]
        self.assertEqual(sorted(alarm["MetricName"] for alarm in watched), sorted(WATCHED))
        for alarm in watched:
            with self.subTest(alarm["MetricName"]):
                self.assertEqual((alarm["Namespace"], alarm["Dimensions"]), ("Tailcar", [{"Name": "Stack", "Value": "STACK"}]))

    def test_dead_jobs_of_each_destination_have_an_alarm_that_names_it_and_the_command(self):
        dead = [alarm for alarm in alarms().values() if alarm["MetricName"] == "DeadJobs"]
        mails = {alarm["Dimensions"][1]["Value"]: alarm["AlarmDescription"] for alarm in dead}
        self.assertEqual(set(mails), {*queues("Queue"), "(other)"})
        for name in queues("Queue"):
            self.assertIn(f"Destination {name} has dead jobs. Run `tailcar dead --stack STACK --region ", mails[name])

    def test_dashboard_charts_the_errors_and_throttles_of_the_relay_and_of_each_consumer(self):
        (dashboard,) = properties("AWS::CloudWatch::Dashboard").values()
        lines = [line for widget in json.loads(dashboard["DashboardBody"])["widgets"] for line in widget["properties"]["metrics"]]
        names = [function["FunctionName"] for function in properties("AWS::Lambda::Function").values()]
        wanted = {(metric, name) for metric in ("Errors", "Throttles") for name in names if name.endswith(("-consumer", "-relay"))}
        self.assertEqual({(line[1], line[3]) for line in lines if line[0] == "AWS/Lambda"}, wanted)

    def test_each_command_that_names_the_stack_names_its_region(self):
        texts = " ".join(alarm["AlarmDescription"] for alarm in alarms().values())
        self.assertEqual(texts.count("--stack STACK --region "), texts.count("--stack"))

    def test_alarm_on_a_count_of_troubles_fires_at_the_first(self):
        counts = [alarm for alarm in alarms().values() if not re.search("Age|Heartbeat|Fallbacks", alarm["MetricName"])]
        self.assertEqual({(alarm["ComparisonOperator"], alarm["Threshold"]) for alarm in counts}, {("GreaterThanThreshold", 0)})

    def test_each_scheduled_function_has_a_heartbeat_alarm_whose_period_holds_a_run(self):
        schedules = properties("AWS::Scheduler::Schedule").values()
        rates = {named(part["Target"]["Arn"]): RATES_S[part["ScheduleExpression"]] for part in schedules}
        beats = {name: alarm for name, alarm in alarms().items() if alarm["MetricName"] == "Heartbeat"}
        periods = {name.replace("HeartbeatAlarm", "Function"): beat["Period"] for name, beat in beats.items()}
        self.assertEqual({name: period % rates[name] for name, period in periods.items()}, dict.fromkeys(rates, 0))
        self.assertEqual({(beat["ComparisonOperator"], beat["Threshold"]) for beat in beats.values()}, {("LessThanThreshold", 1)})

    def test_missing_data_raises_an_alarm_only_for_heartbeats_and_the_window_age(self):
        for name, alarm in alarms().items():
            with self.subTest(name):
                missed = alarm["MetricName"] in ("Heartbeat", "WindowAgeSeconds")
                otherwise = "ignore" if alarm["MetricName"] in GAUGES else "notBreaching"
                self.assertEqual(alarm["TreatMissingData"], "breaching" if missed else otherwise)
                self.assertEqual((alarm["AlarmActions"], alarm["OKActions"]), (["AlarmTopic"], ["AlarmTopic"]))

    def test_alarm_on_missing_data_waits_for_a_first_deploy_and_for_the_first_runs(self):
        deploy_s = properties("Custom::Schema")["Schema"]["ServiceTimeout"]
        for name, alarm in alarms().items():
            with self.subTest(name):
                warm_up_s = 60 * alarm.get("WarmUpConfiguration", {}).get("WarmUpPeriodDurationInMinutes", 0)
                needed_s = deploy_s + alarm["Period"] * alarm["EvaluationPeriods"]
                self.assertEqual(warm_up_s > needed_s, alarm["TreatMissingData"] == "breaching")

    def test_mail_of_an_alarm_says_what_to_do_without_a_file_of_ours(self):
        for mail in (alarm["AlarmDescription"] for alarm in alarms().values()):
            self.assertRegex(mail, r"`tailcar |/aws/lambda/STACK-|Check that|\blogs?\b")
            self.assertNotIn("docs/", mail)
            self.assertLess(len(mail), 700)  # CloudWatch allows 1,024 with the stack's name

    @market_only
    def test_each_alarm_names_its_own_section_of_the_page_about_alarms(self):
        sections = re.findall(r"^## (\w+)$", (PROJECT / "docs/alarms.md").read_text(), flags=re.MULTILINE)
        mails = {alarm["AlarmDescription"].rpartition(", ")[2] for alarm in alarms().values()}
        self.assertEqual(sorted([*mails, "QueueAge", "Receiving"]), sorted(sections))  # the market receives no queue
