"""A failed deploy and a successful one with messages in flight, and the deletion of the stack. `compat` has the old releases."""

import json
import unittest

import pytest

from e2e.support.deployment import Deployment
from tools.stack import aws, sam, servers
from tools.stack.rehearsal import session
from tools.stack.say import Failed

UNREACHABLE = {"username": "postgres", "password": "none", "host": "127.0.0.1", "port": 1}


class Upgrade(unittest.TestCase):
    @pytest.fixture(autouse=True)
    def build(self, built):
        self.today = built

    def test_deploys_lose_nothing_and_do_nothing_twice(self):
        with servers.temporary() as (now, path):
            session.put(now)
            stack = Deployment(now, path.parent)
            self.first_deploy_leaves_messages_in_flight(stack)
            nobody = aws.keep_secret(now, "nobody", UNREACHABLE)
            self.deploy_that_cannot_work_changes_nothing(stack, {"DatabaseSecretArn": nobody}, "the database")
            stack.client("s3").put_object(Bucket=session.BUCKET, Key="wrong.toml", Body=b"[[dataset]]")
            wrong = {"ConfigUri": f"s3://{session.BUCKET}/wrong.toml"}
            self.deploy_that_cannot_work_changes_nothing(stack, wrong, "cannot use the configuration")
            self.next_deploy_finishes_what_the_first_one_sent(stack)
            self.deleting_keeps_the_artifacts_and_nothing_else(stack)

    def first_deploy_leaves_messages_in_flight(self, stack):
        stack.deploy(self.today, log="first")
        stack.listen(False)
        stack.do("collector", session.replay(0, session.LENGTH_MIN - 1))
        stack.do("relay")
        self.assertGreaterEqual(stack.waiting(), 20)
        self.assertEqual(set(stack.jobs()), {"PENDING"})

    def deploy_that_cannot_work_changes_nothing(self, stack, parameters, reason):
        """CloudFormation says why and rolls it back, and the old functions continue."""
        before = stack.client("lambda").get_function_configuration(FunctionName="tailcar-relay")["CodeSha256"]
        with self.assertRaises(Failed):
            stack.deploy(self.today, parameters, log="failed-upgrade")
        cloudformation = stack.client("cloudformation")
        events = cloudformation.describe_stack_events(StackName=sam.STACK)["StackEvents"]
        self.assertIn(reason, " ".join(event.get("ResourceStatusReason", "") for event in events))
        described = cloudformation.describe_stacks(StackName=sam.STACK)["Stacks"][0]
        self.assertEqual(described["StackStatus"], "UPDATE_ROLLBACK_COMPLETE")
        after = stack.client("lambda").get_function_configuration(FunctionName="tailcar-relay")["CodeSha256"]
        self.assertEqual(after, before)
        stack.do("relay")

    def next_deploy_finishes_what_the_first_one_sent(self, stack):
        stack.deploy(self.today, {"MaximumConcurrency": "3"}, log="next")
        self.assertEqual(json.loads(stack.do("migrator"))["applied"], [])
        stack.listen(True)
        stack.finish()
        self.assertEqual(set(stack.jobs()), {"SUCCEEDED"})
        self.everything_is_there_once(stack, windows=session.LENGTH_MIN)
        self.assertEqual(stack.count("select count(*) from price_trigger"), 1)
        self.assertEqual(stack.count("select count(*) from explanation"), 1)

    def deleting_keeps_the_artifacts_and_nothing_else(self, stack):
        objects = stack.client("s3").list_objects_v2(Bucket=stack.now["bucket"])["KeyCount"]
        sam.delete(stack.now, stack.folder / "logs/delete.log")
        self.assertEqual(stack.client("lambda").list_functions()["Functions"], [])
        self.assertEqual(stack.client("sqs").list_queues().get("QueueUrls", []), [])
        self.assertEqual(stack.client("s3").list_objects_v2(Bucket=stack.now["bucket"])["KeyCount"], objects)

    def everything_is_there_once(self, stack, windows):
        """Jobs are unique by id, and so are a window's price job and its effects."""
        self.assertEqual(stack.count("select count(*) from collection_window"), windows)
        self.assertEqual(stack.count("select count(*) from job where job_type = 'price'"), windows)
        self.assertEqual(stack.count("select count(*) from tailcar_messages where is_unsent"), 0)
        self.assertEqual(stack.count("select count(*) from quarantined_message"), 0)
        stack.until("every queue is empty", lambda: stack.waiting() == 0)
