"""The README's deploy, on a database of the reader's and with `AlarmEmail`, from `tailcar smoke` to the alarm on dead jobs."""

import re
import subprocess

from e2e.support import alarms
from e2e.support.deployment import Deployment
from tools.stack import cargo_build, deploy
from tools.stack.paths import PROJECT

from . import orders

NOBODY = "nobody will receive the alarms"


def test_smoke_warns_until_the_alarms_have_a_subscriber_and_the_alarms_command_finds_the_dead_job(servers):
    def put(**parameters):
        now = deploy.deploy(servers.folder, servers.now, {"Profile": "local", **parameters}, orders.TEMPLATE, also=["tailcar"])
        return Deployment(now, servers.folder)

    assert NOBODY in orders.tailcar(put(), "smoke").stderr
    stack = put(AlarmEmail=re.search(r"AlarmEmail=(\S+)", (PROJECT / "README.md").read_text())[1])
    smoked = orders.tailcar(stack, "smoke")
    assert (smoked.returncode, "alarms" in smoked.stderr) == (0, False), smoked.stderr

    inbox = alarms.subscribe(stack.now, "orders")
    stack.rows("""select tailcar_outbox.tailcar_enqueue_job('receipt', '{"order_id": "unknown"}')""")
    stack.until("the job is dead", lambda: stack.do("relay") and "receipts DEAD" in orders.jobs(stack))
    message = alarms.after_monitor(stack.now, inbox, "DeadJobs")

    arguments = re.search("`tailcar (dead .*?)`", message["AlarmDescription"])[1].split()
    elsewhere = stack.now["aws"] | {"AWS_REGION": "ap-south-1"}
    command = [cargo_build.program("tailcar"), *arguments]
    listed = subprocess.run(command, env=elsewhere, capture_output=True, text=True, check=False)
    assert (listed.returncode, "receipts" in listed.stdout) == (1, True), listed
