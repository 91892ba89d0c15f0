"""The manual's consumer for Node, with the real driver."""

import json
import os
import re
import subprocess
from pathlib import Path

import pytest
import tailcar
from subject import Work

PAGE = Path(__file__).parents[2] / "docs/protocol.md"
WELCOME = tailcar.JobType("welcome", Work, destination="mail")
INVOKE = """
import { handler, handlers } from "./consumer.mjs";
handlers.welcome = async (job, db) => {
  await db.query("insert into effect (job_id) values ($1)", [job.job_id]);
  if (job.payload.name === "throw") throw new Error("no\\0");
  if (job.payload.name === "refuse") throw Object.assign(new Error("never"), { kind: "permanent", reason: "REFUSED" });
  if (job.payload.name.startsWith("sql ")) await db.query(job.payload.name.slice(4));
};
const context = { getRemainingTimeInMillis: () => Number(process.argv[2]) };
console.log(JSON.stringify(await handler(JSON.parse(process.argv[1]), context)));
process.exit();
"""


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("node")
    [program] = re.findall(r"(?ms)^```js\n(.*?)^```", PAGE.read_text())
    (folder / "consumer.mjs").write_text(program)
    subprocess.check_call(["npm", "install", "--silent", "--ignore-scripts", "--prefix=.", "pg@8"], cwd=folder)
    return folder


def kept(folder, outbox, bodies, milliseconds=45_000):
    event = {"Records": [{"messageId": name, "body": body} for name, body in bodies.items()]}
    command = ["node", "--input-type=module", "-e", INVOKE, json.dumps(event), str(milliseconds)]
    printed = subprocess.check_output(command, cwd=folder, env=os.environ | {"DATABASE_URL": outbox.url})
    return [each["itemIdentifier"] for each in json.loads(printed)["batchItemFailures"]]


def test_each_job_of_a_batch_ends_as_its_handler_says(folder, outbox):
    expected = {
        "throw": ("RETRY", None, 0),
        "refuse": ("DEAD", "REFUSED", 0),
        "sql commit": ("RETRY", None, 0),
        "sql rollback": ("DEAD", "TRANSACTION_ENDED", 0),
        "sql select pg_terminate_backend(pg_backend_pid())": ("RETRY", None, 0),
        "fine": ("SUCCEEDED", None, 1),
    }
    jobs = {name: outbox.add(name, WELCOME) for name in expected}
    bodies = {name: outbox.message(job_id) for name, job_id in jobs.items()}

    assert kept(folder, outbox, {"unreadable": "text", **bodies, "again": bodies["fine"]}) == ["unreadable"]

    rows = {name: outbox.job(job_id) for name, job_id in jobs.items()}
    assert {name: (row.status, row.dead_reason, row.effects) for name, row in rows.items()} == expected


def test_job_for_which_there_is_no_time_goes_back_to_the_outbox(folder, outbox):
    job_id = outbox.add("late", WELCOME)

    assert kept(folder, outbox, {"late": outbox.message(job_id)}, milliseconds=500) == []

    assert (outbox.job(job_id).status, outbox.job(job_id).event) == ("PENDING", "NEW")
