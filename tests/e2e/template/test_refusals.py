"""Parameters that do not fit together are refused before the deploy, with a helpful message."""

import unittest

from .translated import EXPRESS, IAM, NEW, SECRET, VPC, WAYS, resources

OF_AN_EXISTING_DATABASE = EXPRESS | SECRET | {"FunctionSecretArn": SECRET["DatabaseSecretArn"], "PoolerHost": "a", "VpcId": "vpc-1"}
REFUSED = {
    "no database": ({}, "DatabaseSecretArn"),
    "a secret's ARN without its end": ({"DatabaseSecretArn": SECRET["DatabaseSecretArn"][:-7]}, "the full ARN"),
    "IAM without a host": ({**IAM, "DatabaseHost": ""}, "requires DatabaseHost"),
    "two ways for the functions": ({**IAM, "FunctionSecretArn": SECRET["DatabaseSecretArn"]}, "not both"),
    "two ways for the owner": ({**EXPRESS, **SECRET}, "not both"),
    "an owner without IAM": ({**EXPRESS, "DatabaseResourceId": ""}, "requires DatabaseResourceId"),
    "every user as the owner": ({**EXPRESS, "DatabaseOwner": "*"}, "the name of a database user"),
    "a new database without a name": ({**NEW, "DatabaseName": ""}, "requires DatabaseName"),
    **{
        f"a new database and {name}": ({**NEW, name: value}, f"NewDatabase=aurora or {name}")
        for name, value in OF_AN_EXISTING_DATABASE.items()
    },
    "a VPC without subnets": ({**SECRET, **VPC, "SubnetIds": ""}, "requires SubnetIds"),
    "a VPC without a way to AWS": ({**SECRET, **VPC, "VpcEndpoints": ""}, "requires VpcEndpoints"),
    "subnets of no VPC": ({**SECRET, "SubnetIds": "subnet-1"}, "no effect without VpcId"),
}


class Refusals(unittest.TestCase):
    def test_every_valid_combination_is_accepted(self):
        own_endpoints = [{**SECRET, **VPC, "VpcEndpoints": answer} for answer in ("none", "interface")]
        for parameters in (*WAYS.values(), *own_endpoints):
            with self.subTest(parameters):
                self.assertTrue(resources(parameters))

    def test_contradicting_parameters_are_refused(self):
        for mistake, (parameters, words) in REFUSED.items():
            with self.subTest(mistake), self.assertRaisesRegex(ValueError, words):
                resources(parameters)
