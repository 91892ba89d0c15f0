"""The artifact bucket: how long it keeps objects. Checkov checks that it is private, encrypted and versioned."""

import unittest

from .translated import needs, properties, whole

DELETES_OR_ARCHIVES = {"ExpirationInDays", "ExpirationDate", "Transition", "Transitions"}
"""Settings that delete an object that a row may refer to, or make it unreadable for functions."""


class Artifacts(unittest.TestCase):
    @needs("ArtifactBucket")
    def test_artifacts_are_reached_by_tls_only(self):
        (statement,) = properties("AWS::S3::BucketPolicy")["ArtifactBucketPolicy"]["PolicyDocument"]["Statement"]
        self.assertEqual((statement["Effect"], statement["Condition"]), ("Deny", {"Bool": {"aws:SecureTransport": False}}))

    @needs("ArtifactBucket")
    def test_no_current_object_expires_and_a_deletion_can_be_undone_for_a_week(self):
        """A message may arrive after both queues' retention, and a dead job may be redriven at any time."""
        rules = properties("AWS::S3::Bucket")["ArtifactBucket"]["LifecycleConfiguration"]["Rules"]
        self.assertFalse(DELETES_OR_ARCHIVES & set().union(*rules))
        self.assertIn({"NoncurrentDays": 7}, [rule.get("NoncurrentVersionExpiration") for rule in rules])

    @needs("ArtifactBucket")
    def test_bucket_outlives_its_stack_unless_the_first_deploy_fails(self):
        for name in ("ArtifactBucket", "ArtifactBucketPolicy"):
            declared = whole()["Resources"][name]
            self.assertEqual((declared["DeletionPolicy"], declared["UpdateReplacePolicy"]), ("RetainExceptOnCreate", "Retain"))
