"""Every right of every role is needed: without it, its function fails with an error that names the right.

The emulator enforces roles with AWS's own error messages, but not for what Lambda does with a role itself: polling a queue
and writing a log. Those rights are listed below, so that every new right is either tested or explained.
"""

import json
import unittest
import uuid
from contextlib import contextmanager

import pytest

from e2e.support.deployment import QUIET, fresh
from tools.stack import aws, identities
from tools.stack.paths import PROJECT
from tools.stack.rehearsal import session

USED_BY_LAMBDA = {
    "logs:CreateLogStream",
    "logs:PutLogEvents",
    "sqs:ReceiveMessage",
    "sqs:DeleteMessage",
    ("consumer", "sqs:GetQueueAttributes"),
}
"""Used by Lambda's poller and log driver, never by the function's own code."""

NOT_TESTABLE = {
    ("news-consumer", "s3:ListBucket"): "the emulator answers 404 for a missing object with and without it",
    ("relay", "sqs:GetQueueAttributes"): "without it the relay silently assumes the longest possible message",
    ("migrator", "s3:GetObject"): "it reads the configuration only in a deploy; see test_upgrade",
    ("news-consumer", "bedrock:InvokeModel"): "no language model is configured here",
    ("explain-consumer", "bedrock:InvokeModel"): "no language model is configured here",
}


READ_THE_CONFIGURATION = ("price-consumer", "explain-consumer", "monitor", "api", "inbox")
"""They read only the configuration from S3, when they start."""


@pytest.fixture(scope="module", autouse=True)
def deployed(built):
    global STACK
    with fresh(built) as STACK:
        STACK.do("collector", session.replay(0, 0))
        STACK.finish()
        yield


class Rights(unittest.TestCase):
    def test_function_that_lacks_a_right_names_it(self):
        for function, action, provoke in trials():
            with self.subTest(f"{function}: {action}"), without(function, action):
                before = len(log_of(function))
                answer = str(provoke()).replace("\\", "")
                refused = f"not authorized to perform: {action}"
                says = lambda: refused in "\n".join([answer, *log_of(function)[before:]])
                STACK.until(f"{function} says that it is {refused}", says, patience_s=20)

    def test_every_right_of_every_function_is_tested_or_explained(self):
        tried = {trial[:2] for trial in trials()}
        for function, actions in identities.rights({**QUIET, "DatabaseSecretArn": STACK.now["database_secret"]}).items():
            for action in actions:
                kind = "consumer" if function.endswith("consumer") or function == "dead-letter" else function
                known = (function, action) in tried or (function, action) in NOT_TESTABLE
                with self.subTest(f"{function}: {action}"):
                    self.assertTrue(known or {action, (kind, action)} & USED_BY_LAMBDA)


def trials():
    """Each right that a function's own code uses, and a call that needs it."""
    news = lambda: (session.put_news(STACK.now, uuid.uuid4().hex), STACK.invoke("collector", session.replay(0, 0)))
    anew = lambda name: (STACK.restart(name), STACK.invoke(name, event_of(name)))
    return [
        *((name, "secretsmanager:GetSecretValue", lambda name=name: anew(name)) for name in STACK.now["functions"]),
        ("collector", "s3:PutObject", news),
        ("collector", "s3:ListBucket", news),
        ("collector", "s3:GetObject", news),
        ("inbox", "s3:PutObject", send_news),
        ("relay", "sqs:SendMessage", lambda: (news(), STACK.invoke("relay"))),
        ("news-consumer", "s3:GetObject", lambda: (news(), STACK.invoke("relay"), STACK.invoke("relay"))),
        *(
            (f"{name}-consumer", "sqs:ChangeMessageVisibility", lambda name=name: meet_a_held_job(name))
            for name in STACK.now["queues"]
        ),
        ("dead-letter", "sqs:ChangeMessageVisibility", lambda: STACK.invoke("dead-letter", event_of("dead-letter"))),
        ("monitor", "sqs:GetQueueAttributes", lambda: STACK.invoke("monitor")),
        ("sweeper", "s3:ListBucket", lambda: STACK.invoke("sweeper", {"audit": {}})),
        ("sweeper", "s3:DeleteObject", leave_an_orphan),
        *((name, "s3:GetObject", lambda name=name: anew(name)) for name in READ_THE_CONFIGURATION),
    ]


def send_news():
    event = event_of("inbox")
    return STACK.invoke("inbox", {**event, "body": event["body"].replace("inbox-1", uuid.uuid4().hex)})


def leave_an_orphan():
    """Simulates a writer that died an hour ago, and invokes the sweeper, which deletes its object."""
    STACK.rows(
        "insert into artifact (key, state, owner, created_at)"
        f" values ('artifacts/{uuid.uuid4()}', 'PENDING', 'news', now() - interval '1 hour')"
    )
    return STACK.invoke("sweeper")


def meet_a_held_job(destination):
    """Delivers a message whose job is held: the consumer hides the message until the lease ends."""
    job_id = uuid.uuid4().hex * 2
    STACK.rows(
        f"insert into job (job_id, job_type, destination, payload) values ('{job_id}', '{destination}', '{destination}', '{{}}');"
        "insert into outbox (job_id, job_type, destination, status, attempt_count, max_attempts, sent_at, claimed_by, lease_until)"
        f" values ('{job_id}', '{destination}', '{destination}', 'CLAIMED', 1, 8, now(),"
        " gen_random_uuid(), now() + interval '1 minute')"
    )
    event = event_of(f"{destination}-consumer")
    body = {**json.loads(event["Records"][0]["body"]), "job_id": job_id, "event_id": f"{destination}:{job_id}:0"}
    event["Records"][0]["body"] = json.dumps(body, separators=(",", ":"))
    answer = STACK.invoke(f"{destination}-consumer", event)
    STACK.rows(f"delete from job where job_id = '{job_id}'")
    return answer


def event_of(name):
    return json.loads((PROJECT / f"docs/events/{name}.json").read_text())


def log_of(function):
    return list(aws.follow(STACK.now, STACK.now["functions"][function], still_wanted=lambda: False))


@contextmanager
def without(function, action):
    """Denies one action to a function's role during the block."""
    described = STACK.client("lambda").get_function_configuration(FunctionName=STACK.now["functions"][function])
    policy = {"RoleName": described["Role"].rpartition("/")[2], "PolicyName": "without"}
    document = {"Version": "2012-10-17", "Statement": [{"Effect": "Deny", "Action": action, "Resource": "*"}]}
    STACK.client("iam").put_role_policy(**policy, PolicyDocument=json.dumps(document))
    try:
        yield
    finally:
        STACK.client("iam").delete_role_policy(**policy)
