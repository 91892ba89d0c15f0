"""Each of today's templates updates a stack of the last release with the same parameters, and replaces nothing that matters."""

import functools
import math
import tempfile
from pathlib import Path

import pytest

from e2e.support.release import CHANGELOG, LAST, RELEASES
from e2e.template.translated import WAYS
from tools.stack import filled, template
from tools.stack.paths import PROJECT

from . import ledger, stored

REPLACED_BY = {
    "AWS::SQS::Queue": ("QueueName", "FifoQueue"),
    "AWS::S3::Bucket": ("BucketName", "BucketNamePrefix", "BucketNamespace"),
    "AWS::SNS::Topic": ("TopicName", "FifoTopic"),
    "AWS::Logs::LogGroup": ("LogGroupName",),
    "AWS::Lambda::Function": ("FunctionName", "PackageType", "TenancyConfig"),
    "AWS::Lambda::Url": ("TargetFunctionArn", "Qualifier"),
}
"""The resources that hold data or have an address, each with the `createOnlyProperties` of its CloudFormation schema."""


@functools.cache
def translated(text):
    with tempfile.TemporaryDirectory() as folder:
        (file := Path(folder, "template.yaml")).write_text(text)
        return template.translated(file)


def identities(described, parameters):
    return {
        (name, kind, resource.get("DeletionPolicy"), *(resource["Properties"].get(key) for key in REPLACED_BY[kind]))
        for name, resource in filled.resources(described, parameters).items()
        if (kind := resource["Type"]) in REPLACED_BY
    }


class TestMarket:
    REQUIRED = ()
    """Parameters beside those of WAYS, as pairs."""

    @pytest.fixture(autouse=True)
    def both(self):
        self.before, self.after = translated(stored.template(LAST, "market")), template.translated()

    def ways(self):
        known = self.before["Parameters"]
        ways = {way: dict(self.REQUIRED) | parameters for way, parameters in WAYS.items()}
        if "DatabaseOwner" not in known:
            del ways["by IAM alone"]
        return {way: {name: value for name, value in given.items() if name in known} for way, given in ways.items()}

    def test_no_queue_bucket_topic_log_or_function_is_replaced(self):
        self.assert_nothing_is_replaced()

    def assert_nothing_is_replaced(self):
        for way, parameters in self.ways().items():
            lost = identities(self.before, parameters) - identities(self.after, parameters)
            assert lost == set(), f"deleted or replaced ({way})"

    def test_parameters_keep_their_defaults_and_accept_what_they_did(self, subtests):
        for name, old in self.before["Parameters"].items():
            if name == "AlarmEmail":  # it has become required
                continue
            with subtests.test(name):
                new = self.after["Parameters"][name]
                assert new["Type"] == old["Type"]
                if "Default" in old and f"default of `{name}`" not in CHANGELOG:
                    assert new.get("Default") == old["Default"]
                if "AllowedValues" in new:
                    assert set(old["AllowedValues"]) <= set(new["AllowedValues"])
                if "AllowedPattern" in new:
                    is_kept = f"{new['AllowedPattern']}|".startswith(f"{old['AllowedPattern']}|")
                    assert is_kept, "to widen a pattern, append an alternative with |"
                for low, high in (("MinValue", "MaxValue"), ("MinLength", "MaxLength")):
                    assert new.get(low, -math.inf) <= old.get(low, -math.inf)
                    assert new.get(high, math.inf) >= old.get(high, math.inf)

    def test_alarms_fire_at_the_same_values(self):
        keys = ("MetricName", "Statistic", "Period", "EvaluationPeriods", "DatapointsToAlarm", "ComparisonOperator", "Threshold")
        for name, old in self.before["Resources"].items():
            if old["Type"] == "AWS::CloudWatch::Alarm":
                new = self.after["Resources"][name]
                assert [*map(new["Properties"].get, keys)] == [*map(old["Properties"].get, keys)], name

    def test_alarms_of_the_release_still_lead_to_their_sections(self):
        resources = filled.resources(self.before, self.ways()["by IAM in a VPC, with a configuration"]).values()
        alarms = [each["Properties"] for each in resources if each["Type"] == "AWS::CloudWatch::Alarm"]
        assert len(alarms) > 10
        for alarm in alarms:
            text, _, section = alarm["AlarmDescription"].rpartition(", ")
            page = text.partition("What to do: ")[2] or "docs/alarms.md"
            assert f"## {section}" in (PROJECT / page).read_text().splitlines()

    def test_new_parameters_are_optional(self):
        required = {name for name, parameter in self.after["Parameters"].items() if "Default" not in parameter}
        assert required - self.before["Parameters"].keys() == set()

    def test_outputs_keep_their_values(self):
        for name, old in self.before["Outputs"].items():
            new = self.after["Outputs"][name]
            assert new["Value"] == old["Value"], name
            # A template with an unconditional URL could not be deployed where this condition is false.
            assert new.get("Condition") == ("HasFunctionUrls" if "FunctionUrl" in str(old["Value"]) else old.get("Condition")), name


class TestPipeline(TestMarket):
    """The same for the templates that `tailcar init` writes."""

    REQUIRED = (("DatabaseName", "shop"), ("AuditFifoQueueArn", "arn:aws:sqs:us-east-1:123456789012:audit.fifo"))

    @pytest.fixture(autouse=True, params=ledger.TEMPLATES)
    def both(self, request):
        self.before, self.after = translated(stored.template(LAST, request.param)), translated(ledger.template(request.param))


@pytest.mark.slow
@pytest.mark.parametrize("release", RELEASES[:-1], ids=lambda release: release.commit)
def test_nothing_is_replaced_in_the_stack_of_an_older_release(release):
    older = TestMarket()
    older.before, older.after = template.translated(release.source() / "template.yaml"), template.translated()
    older.assert_nothing_is_replaced()
