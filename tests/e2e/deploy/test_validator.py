"""AWS's own validator accepts every template, as SAM translates it, and checkov accepts the market's."""

import json
import re

import pytest
from cloudformation_validate import CompositeEngine, ValidateConfig

from e2e.template.translated import NEW, SECRET, WAYS
from tools.stack import template
from tools.stack.paths import PROJECT, TEMPLATE

ENGINE = CompositeEngine()
UNUSED_SUBNETS = "F3031: '' does not match pattern '^subnet-[0-9a-z]*$'"
"""Without a VPC it also judges the branch that is not taken."""
NEWER_PROPERTY = "F3002: Additional properties are not allowed ('WithExpressConfiguration' was unexpected)"
"""The validator's schemas lack it. `tools/stack/regions.py` checks it against newer ones."""

TIME = re.compile(r'\{"Fn::FindInMap": \["Times", \{"Ref": "Profile"\}, "(\w+)"\]\}')


def errors(described, parameters, times):
    """Writes the times into the template, since the validator compares only literal numbers."""
    text = TIME.sub(lambda found: json.dumps(times[found[1]]), json.dumps(described))
    report = ENGINE.validate_template(text.encode(), ValidateConfig(parameter_overrides=parameters))
    found = {f"{each.rule_id}: {each.message}" for each in report.diagnostics if each.severity.name in ("FATAL", "ERROR")}
    found.discard(NEWER_PROPERTY)
    return found if "VpcId" in parameters else found - {UNUSED_SUBNETS}


@pytest.mark.slow
class TestValidator:
    def test_every_template_is_valid_with_each_network_and_with_each_profile(self, subtests):
        for file in (TEMPLATE, *PROJECT.glob("examples/*/template.yaml")):
            described = template.translated(file)
            for (way, parameters), (profile, times) in zip(WAYS.items(), described["Mappings"]["Times"].items(), strict=True):
                with subtests.test(file=str(file.relative_to(PROJECT)), way=way, profile=profile):
                    assert errors(described, parameters | {"Profile": profile}, times) == set()

    def test_template_is_valid_with_a_new_database(self):
        described = template.translated()
        assert errors(described, NEW, described["Mappings"]["Times"]["standard"]) == set()

    def test_queue_that_would_deliver_a_running_batch_again_is_refused(self):
        described = template.translated()
        times = described["Mappings"]["Times"]["standard"] | {"Visibility": 1}
        assert "visibility timeout (1) is less than" in " ".join(errors(described, SECRET, times))


@pytest.mark.slow
def test_checkov_finds_no_insecure_setting():
    template.scan()
