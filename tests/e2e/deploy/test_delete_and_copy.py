"""A stack whose template enables deleting and copying, with the functions' own database user."""

import json
import subprocess
import urllib.request

import pytest

from tools.stack import cargo_build

from . import orders
from .orders import tailcar

SECTION = "  # >>> delete and copy\n  DeleteAndCopy: &delete-and-copy {}\n"


@pytest.fixture
def template(tmp_path):
    """The folder's name is the stack's."""
    text, file = orders.TEMPLATE.read_text(), tmp_path / "orders/template.yaml"
    assert SECTION.format("disabled") in text
    file.parent.mkdir()
    file.write_text(text.replace(SECTION.format("disabled"), SECTION.format("enabled")))
    return file


def act(stack, *arguments):
    acted = tailcar(stack, *arguments, "--why=a test", "--yes")
    assert acted.returncode == 0, acted.stderr
    return json.loads(acted.stdout)["result"]


def enqueue(stack, order):
    payload = json.dumps({"order_id": order})
    return stack.rows(f"select job_id from tailcar_outbox.tailcar_enqueue_job('receipt', '{payload}', '{order}')")[0][0]


def page(stack, path):
    command = [cargo_build.program("tailcar"), "open", "--stack=orders", "--port=0"]
    with subprocess.Popen(command, env=stack.now["aws"], stdout=subprocess.PIPE, text=True) as server:
        try:
            address = server.stdout.readline().strip().replace("/pipeline", path)
            with urllib.request.build_opener(urllib.request.HTTPCookieProcessor()).open(address) as response:
                return response.read().decode()
        finally:
            server.terminate()


@pytest.mark.slow
def test_stack_runs_a_corrected_copy_deletes_the_original_and_drops_a_deleted_jobs_message(stack):
    stack.rows("""insert into purchase (order_id, email, total_cents, callback_url)
                  values ('A-15', 'ada@example.com', 100, 'https://shop.example/receipts')""")
    misspelt = enqueue(stack, "A-51")
    stack.until("the job is dead", lambda: stack.do("relay") and orders.jobs(stack) == {"receipts DEAD": 1})
    assert all(button in page(stack, f"/pipeline/jobs/{misspelt}") for button in ("Copy…", "Delete…"))

    assert act(stack, "copy", "A-51", '--payload={"order_id": "A-15"}')["copied"] == [misspelt]
    assert act(stack, "delete", "A-51") == {"deleted": [misspelt]}
    done = {"receipts SUCCEEDED": 1, "webhooks SUCCEEDED": 1}
    stack.until("only the copy and its webhook are left", lambda: stack.do("relay") and orders.jobs(stack) == done)
    actions = [action for action in json.loads(tailcar(stack, "audit").stdout) if not action["dry_run"]]
    assert [(action["action"], action["who"][:4]) for action in actions] == [("DELETE", "arn:"), ("COPY", "arn:")]

    stack.listen(False)
    assert enqueue(stack, "A-51") == misspelt
    stack.until("its message is sent", lambda: stack.do("relay") and stack.waiting() == 1)
    act(stack, "cancel", "A-51")
    act(stack, "delete", "A-51")
    stack.listen(True)
    stack.until("the message is gone", lambda: stack.waiting() == 0)

    sqs = stack.client("sqs")
    assert not any(sqs.receive_message(QueueUrl=url).get("Messages") for url in stack.now["dead_letter_queues"].values())
    assert (orders.jobs(stack), json.loads(tailcar(stack, "quarantine").stdout)["messages"]) == (done, [])
    assert tailcar(stack, "status", "--check").returncode == 0
