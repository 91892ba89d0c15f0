"""Has today's binaries leave work in every state. With RECORD=commit it is kept as that release's, as `stored.py` describes."""

import gzip
import hashlib
import json
import os
import re
import subprocess

import pytest

from tools.stack import postgres
from tools.stack.paths import PROJECT, TEMPLATE
from tools.stack.servers import DATABASE

from . import backlog, imports, ledger, stored
from .bank import Bank
from .market import EVENT_QUEUES, MarketStack

pytestmark = pytest.mark.slow

NOT_RESTORED = re.compile(r"(?m)^(\\|SET transaction_timeout|(CREATE|ALTER) ROLE postgres\b).*\n")
"""Commands of psql, a setting that older servers lack, and the superuser, which every server has."""
COMMIT = os.environ.get("RECORD")


def keep(name, text):
    if COMMIT:
        (stored.FOLDER / name).write_bytes(gzip.compress(text.encode(), mtime=0) if name.endswith(".gz") else text.encode())


def keep_json(name, value):
    keep(name, json.dumps(value, indent=2, sort_keys=True, ensure_ascii=False) + "\n")


def keep_dump(program, server):
    dumps = (["pg_dumpall", "--roles-only", "--no-role-passwords"], ["pg_dump", "--rows-per-insert=100"])
    database = f"--dbname={postgres.url(server, DATABASE)}"
    text = "".join(subprocess.check_output([postgres.programs() / name, database, *more], text=True) for name, *more in dumps)
    keep(f"databases/{COMMIT}-{program}.sql.gz", NOT_RESTORED.sub("", text))


def keep_messages(program, stack):
    messages = {
        queue: [
            {name: each[name] for name in ("Body", "MessageAttributes") if name in each}
            for batch in stack.take(url)
            for each in batch
        ]
        for queue, url in (stack.now["queues"] | stack.event_queues).items()
    }
    keep_json(f"messages/{COMMIT}-{program}.json", messages)


def test_market_leaves_work_in_every_state(servers):
    stack = MarketStack(servers.now, servers.folder, PROJECT)
    (left := backlog.Backlog(stack, range(40))).write()

    assert left.states() == backlog.LEFT
    assert [left.event_states(queue) for queue in EVENT_QUEUES] == [backlog.LEFT_EVENTS] * 2
    keep_dump("market", servers.now["postgres"])
    keep_messages("market", stack)
    s3, keys = stack.client("s3"), stack.rows("select key from artifact")
    bodies = [s3.get_object(Bucket=stack.now["bucket"], Key=key)["Body"].read() for (key,) in keys]
    keep_json("objects.json", stored.objects() | {hashlib.sha256(body).hexdigest(): body.decode() for body in bodies})
    keep(f"templates/{COMMIT}-market.yaml.gz", TEMPLATE.read_text())


def test_pipeline_leaves_work_in_every_state(servers):
    stack = ledger.LedgerStack(servers.now, servers.folder)
    stack.leave_work_in_every_state()

    assert stack.states() == ledger.LEFT
    keep_dump("ledger", servers.now["postgres"])
    keep_messages("ledger", stack)
    for kind in ledger.TEMPLATES:
        keep(f"templates/{COMMIT}-{kind}.yaml.gz", ledger.template(kind))


def test_worker_leaves_work_in_every_state(server):
    (bank := Bank(server)).leave_work_in_every_state()

    assert bank.accounts() == [[0, 2, 4], []]
    keep_dump("bank", server)


def test_worker_leaves_parents_steps_and_schedules_halfway(server):
    (service := imports.Imports(server)).leave_work_halfway()

    assert service.states() == imports.LEFT
    keep_dump("imports", server)
