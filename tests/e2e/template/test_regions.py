"""Function URLs exist only in some regions. `tools/stack/regions.py` compares the template with each region's schemas."""

import re
import unittest

import pytest

from tools.stack import template
from tools.stack.paths import PROJECT

from .translated import market_only, properties, whole


class Regions(unittest.TestCase):
    def test_manual_names_the_regions_without_function_urls(self):
        section = (PROJECT / "docs/reference/stack.md").read_text().split("## Regions\n")[1].split("\n## ")[0]
        named, excluded = (re.findall(r"\b[a-z]{2}-[a-z-]+-\d", str(text)) for text in (section, whole()["Conditions"]))
        self.assertEqual(set(named), set(excluded))

    def test_where_there_are_urls_no_policy_allows_a_direct_invocation(self):
        policies = properties("AWS::IAM::ManagedPolicy").values()
        statements = [each for policy in policies for each in policy["PolicyDocument"]["Statement"]]
        invoking = [each for each in statements if each["Action"] == "lambda:InvokeFunction"]
        by_url = {"Bool": {"lambda:InvokedViaFunctionUrl": True}}
        self.assertGreaterEqual(len(invoking), 2)
        self.assertEqual([each["Condition"] for each in invoking], [by_url] * len(properties("AWS::Lambda::Url")))

    @pytest.mark.slow
    @market_only
    def test_sam_accepts_the_template_and_the_linter_its_translation_for_each_region(self):
        template.check()
