"""A deployed stack, with the actions and checks that the rehearsals need. Every wait has a limit."""

import time
from contextlib import contextmanager

from tools.stack import aws, deploy, sam, servers, sql
from tools.stack.rehearsal import session
from tools.stack.say import Failed

QUIET = {"Profile": "manual", **session.PARAMETERS}
"""The rehearsal invokes the collector and the relay itself; the other schedules run."""

PATIENCE_S = 90


@contextmanager
def fresh(build, parameters=None):
    """Yields a stack deployed from `build` that has only the input data; deletes it afterwards."""
    with servers.temporary() as (now, path):
        session.put(now)
        stack = Deployment(now, path.parent)
        stack.deploy(build, parameters)
        yield stack


class Deployment:
    def __init__(self, now, folder):
        self.now = now
        self.folder = folder

    def deploy(self, build, parameters=None, log="deploy"):
        """Deploys a build, replacing an earlier one."""
        chosen = {**QUIET, **(parameters or {})}
        sam.deploy(build, self.now, chosen, self.folder / f"logs/{log}.log")
        self.now = {**self.now, **deploy.describe(self.now, chosen)}

    def invoke(self, function, event=None):
        """Returns a function's response, and whether it failed."""
        return aws.invoke(self.now, self.now["functions"][function], event or {})

    def do(self, function, event=None):
        """Returns the response of a function that must succeed."""
        return aws.invoke_or_fail(self.now, self.now["functions"][function], event or {})

    def restart(self, function):
        """Forces new sandboxes for a function by changing its configuration."""
        name = self.now["functions"][function]
        changed = {**aws.environment(self.now, name), "RESTARTED": str(time.time())}
        self.client("lambda").update_function_configuration(FunctionName=name, Environment={"Variables": changed})

    def client(self, service):
        return aws.client(self.now, service)

    def rows(self, statement):
        return sql.with_outbox(self.now["postgres"], statement, servers.DATABASE)

    def count(self, statement):
        """The single number that a statement returns."""
        return self.rows(statement)[0][0]

    def jobs(self):
        return dict(self.rows("select status, count(*) from jobs group by 1"))

    def listen(self, wanted):
        """Switches polling on or off for all consumers' queues, and waits for it."""
        client, state = self.client("lambda"), "Enabled" if wanted else "Disabled"
        mappings = lambda: client.list_event_source_mappings()["EventSourceMappings"]
        for mapping in mappings():
            client.update_event_source_mapping(UUID=mapping["UUID"], Enabled=wanted)
        self.until(f"every mapping is {state}", lambda: all(mapping["State"] == state for mapping in mappings()))

    def waiting(self):
        """Messages in the destinations' queues, visible or not."""
        sqs, names = self.client("sqs"), ["ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible"]
        depths = [sqs.get_queue_attributes(QueueUrl=url, AttributeNames=names)["Attributes"] for url in self.now["queues"].values()]
        return sum(int(depth[name]) for depth in depths for name in names)

    def finish(self):
        """Runs the relay until every job is terminal."""

        def finished():
            self.do("relay")
            return set(self.jobs()) <= {"SUCCEEDED", "DEAD"}

        self.until("every job is terminal", finished)

    def until(self, what, holds, patience_s=PATIENCE_S):
        """Waits until `holds()`; otherwise fails with `what`."""
        deadline = time.monotonic() + patience_s
        while not holds():
            if time.monotonic() > deadline:
                raise Failed(f"waited {patience_s} s for: {what}; jobs are {self.jobs()}")
            time.sleep(0.2)
