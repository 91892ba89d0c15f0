"""Jobs go through the deployed functions, which reach PostgreSQL only over TLS."""

import json
import os
import re
import subprocess

import pytest

from tools.stack import aws, cargo_build, deploy
from tools.stack.say import Failed

from . import orders

ORDERS = 30


class TestOrders:
    def test_each_order_gets_one_receipt_and_one_webhook_over_tls(self, stack):
        orders.place(stack, ORDERS)
        done = {"receipts SUCCEEDED": ORDERS, "webhooks SUCCEEDED": ORDERS}

        stack.until("both jobs of each order are done", lambda: stack.do("relay") and orders.jobs(stack) == done)

        effects = stack.rows("select channel, count(*) from outside_effect group by 1")
        assert dict(effects) == {"mail": ORDERS, "webhook": ORDERS}
        for function in ("reconciler", "janitor", "monitor"):
            stack.do(function)
        stack.do("dead-letter", {"Records": []})
        unfinished = {each["destination"]: each["unfinished"] for each in self.status(stack)["destinations"]}
        assert unfinished == {"receipts": 0, "webhooks": 0}
        sessions = "select distinct ssl from pg_stat_ssl join pg_stat_activity using (pid) where usename = 'functions'"
        assert stack.rows(sessions) == [[True]]

    def test_deploy_refuses_an_empty_database_name_or_a_misspelt_one(self, servers):

        def deploy_with(name):
            deploy.deploy(
                servers.folder, servers.now, {"Profile": "manual", "DatabaseName": name}, orders.TEMPLATE, also=["tailcar"]
            )

        with pytest.raises(Failed, match="DatabaseName is empty"):
            deploy_with("")
        with pytest.raises(Failed, match="DatabaseName is a URL") as refusal:
            deploy_with("postgres://ada:s3cret@db/shop")
        assert "s3cret" not in str(refusal.value)
        with pytest.raises(Failed, match="does not exist: correct its name"):
            deploy_with("misspelt")
        deploy_with("tailcar")

        named = aws.outputs(servers.now, "orders")["OutboxDatabase"]
        assert re.search("^tailcar at ", named)
        command = [cargo_build.program("tailcar"), "status", "--stack=orders"]
        said = subprocess.run(command, env=os.environ | servers.now["aws"], capture_output=True, text=True, check=True).stderr
        assert said == f"Using the stack orders in {servers.now['aws']['AWS_REGION']}, with the database {named}\n"

    def status(self, stack):
        command = [cargo_build.program("tailcar"), "status", "--stack=orders", "--json"]
        return json.loads(subprocess.check_output(command, env=os.environ | stack.now["aws"]))
