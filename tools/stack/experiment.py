"""Shows what the outbox is for: requests are stored, and something dies before anybody is told.

Uses the example in examples/documents, on temporary servers. Each step prints what is in the database and what the others have
received.
"""

import json
import os
import re
import select
import signal
import socket
import socketserver
import threading
import time
import urllib.request
from contextlib import contextmanager

from . import aws, postgres, servers, sql, temporal
from .deploy import deploy
from .paths import PROJECT
from .say import Failed

TEMPLATE = PROJECT / "examples/documents/template.yaml"
PATIENCE_S = 60
RUN_ID = re.compile(rb"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")


def run():
    with temporal.running() as server, servers.temporary() as (now, path), _losing_an_answer(server) as (address, lost):
        now["database_url"] = postgres.ensure_database(now["postgres"], "documents")
        archive = _archive(now, "get_queue_attributes", AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
        given = {"Profile": "manual", "DocumentArchiveQueueArn": archive}
        now = deploy(path.parent, now, given, TEMPLATE)

        print("\n(a) Store a request, and die before telling anybody. Nobody will ever hear of it")
        _die_before_telling(now, "insert into document (name, revision) values ('without an outbox', 1)")
        _show(now, server)

        print("\n(b) The same with the outbox: one transaction stores the request and what is to be sent. Die at the same line")
        _die_before_telling(now, "select ask_for_document('with the outbox')")
        _show(now, server)

        print("\n(c) Start the relay again. The archive hears of the document, and AWS Step Functions writes it")
        aws.invoke_or_fail(now, now["functions"]["relay"], {})
        _wait(now, "state = 'DONE'")
        _show(now, server)

        print("\n(d) Start a workflow in Temporal, and lose the answer. The consumer asks again, and gets the run that is there")
        now = deploy(path.parent, now, {**given, "TemporalAddress": address}, TEMPLATE)
        _sql(now, "select ask_for_document('with a lost answer')")
        aws.invoke_or_fail(now, now["functions"]["relay"], {})
        _wait(now, "run is not null and name = 'with a lost answer'")
        _show(now, server)
        print(f"    answers lost  {len(lost)}\nIt stays STARTED, since this server has no workers.\n")


def _die_before_telling(now, statement):
    """Runs the statement in a process that ends like by `kill -9` before its next line."""
    if os.fork() == 0:
        _sql(now, statement)
        os.kill(os.getpid(), signal.SIGKILL)
        _archive(now, "send_message", MessageBody="there is a new document")
    os.wait()


def _show(now, server):
    """Prints the documents, what waits to be sent, and what the others have."""
    documents = _sql(now, "select name, state, run from document order by requested_at")
    waiting = _sql(now, "select destination from tailcar_outbox.tailcar_messages where is_unsent order by sequence")
    received = _archive(now, "receive_message", MaxNumberOfMessages=10, VisibilityTimeout=0).get("Messages", [])
    executions = aws.client(now, "stepfunctions").list_executions(stateMachineArn=_output(now, "WorkflowArn"))["executions"]
    with urllib.request.urlopen(f"{server['TEMPORAL_HTTP_ADDRESS']}/api/v1/namespaces/default/workflows") as answer:
        workflows = json.load(answer).get("executions", [])
    for title, found in {
        "documents": [f"{name}: {state} {(run or '').rpartition(':')[2]}" for name, state, run in documents],
        "to be sent": [f"to {destination}" for (destination,) in waiting],
        "archive got": [message["Body"] for message in received],
        "AWS runs": [execution["name"] for execution in executions],
        "Temporal runs": ["{workflowId}/{runId}".format(**workflow["execution"]) for workflow in workflows],
    }.items():
        print(f"    {title:13} ", "\n                   ".join(found) or "nothing", flush=True)


def _wait(now, condition):
    deadline = time.monotonic() + PATIENCE_S
    while not _sql(now, f"select from document where {condition}"):
        if time.monotonic() > deadline:
            raise Failed(f"no document has {condition} after {PATIENCE_S} s")
        time.sleep(0.2)


def _sql(now, statement):
    return sql.execute(now["postgres"], statement, "documents")


def _archive(now, call, **options):
    """Calls the queue of another team, which is not part of the stack."""
    sqs = aws.client(now, "sqs")
    return getattr(sqs, call)(QueueUrl=sqs.create_queue(QueueName="archive")["QueueUrl"], **options)


def _output(now, name):
    return aws.outputs(now, "documents")[name]


@contextmanager
def _losing_an_answer(server):
    """Yields the address of a proxy of Temporal that loses the first answer with a run, and a list of what it has lost."""
    there = ("127.0.0.1", int(server["TEMPORAL_ADDRESS"].rpartition(":")[2]))
    lost = []

    class Connection(socketserver.BaseRequestHandler):
        def handle(self):
            with socket.create_connection(there) as behind:
                other = {self.request: behind, behind: self.request}
                while True:
                    for side in select.select([*other], [], [])[0]:
                        data = side.recv(65536)
                        if side is behind and not lost and RUN_ID.search(data):
                            lost.append(data)
                            return
                        if not data:
                            return
                        other[side].sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Connection) as proxy:
        proxy.daemon_threads = True
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{proxy.server_address[1]}", lost
        proxy.shutdown()
