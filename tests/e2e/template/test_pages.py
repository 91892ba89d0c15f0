"""Pages that are generated from the template are up to date."""

import unittest

from tools.stack import manifest, parameters

from .translated import market_only, properties, whole


class Pages(unittest.TestCase):
    @market_only
    def test_page_of_parameters_is_complete_and_up_to_date(self):
        page = parameters.page()
        self.assertEqual(parameters.PAGE.read_text(), page, "run `python3 -m tools.stack parameters`")
        self.assertEqual([name for name in whole()["Parameters"] if f"| `{name}` |" not in page], [])

    @market_only
    def test_migrator_is_called_again_when_the_migrations_change(self):
        told = properties("Custom::Schema")["Schema"]["SchemaHash"]
        self.assertEqual(told, manifest.schema_hash(), "run `make prepare`")
