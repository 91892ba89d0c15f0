"""The names that `new-template` refuses. Needs the tools' virtual environment."""

import unittest

from tools.stack import scaffold
from tools.stack.say import Failed


class Template(unittest.TestCase):
    def test_destination_whose_consumer_another_package_has_is_refused(self):
        there = {("receipts-consumer", "orders"), ("shop-relay", "shop"), ("mail-consumer", "shop")}
        scaffold.check_owners(there, "shop", ["mail"])
        with self.assertRaisesRegex(Failed, "receipts-consumer in orders, shop-relay in shop"):
            scaffold.check_owners(there, "shop", ["receipts"])

    def test_invalid_name_is_refused(self):
        for names in (["Mail"], ["mail_2"], ["a" * 31], ["mail", "mail"], ["mail-2", "mail2"], []):
            with self.subTest(names), self.assertRaises(Failed):
                scaffold.template("shop", names)
