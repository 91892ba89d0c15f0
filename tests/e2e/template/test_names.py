"""Names: each begins with the stack's name and is short enough for AWS."""

import unittest

from tools.stack.paths import PROJECT

from .translated import market_only, properties, whole

LONGEST = {
    "AWS::Lambda::Function": ("FunctionName", 64),
    "AWS::Scheduler::Schedule": ("Name", 64),
    "AWS::SQS::Queue": ("QueueName", 80),
    "AWS::SNS::Topic": ("TopicName", 256),
    "AWS::CloudWatch::Dashboard": ("DashboardName", 255),
}
"""The property with the name of each resource type, and its maximum length."""


class Names(unittest.TestCase):
    def test_stacks_share_no_name_in_an_account_or_across_regions(self):
        names = [part[by] for kind, (by, _) in LONGEST.items() for part in properties(kind).values()]
        self.assertEqual([name for name in names if not name.startswith("STACK")], [])
        self.assertIn("AWS::Region", str(whole()["Resources"]["Dashboard"]["Properties"]["DashboardName"]))
        self.assertNotRegex(str(whole()["Resources"]), "RoleName|ManagedPolicyName|BucketName")

    @market_only
    def test_maximum_length_of_the_stack_s_name_is_documented(self):
        names = [(part[by], longest) for kind, (by, longest) in LONGEST.items() for part in properties(kind).values()]
        left = min(longest - len(name.removeprefix("STACK")) for name, longest in names)
        consumers = [name for name, _ in names if name.endswith("-consumer")]
        destination = max(map(len, consumers)) - len("STACK--consumer")
        self.assertIn(f"{left + destination} characters together", (PROJECT / "docs/deploy.md").read_text())
