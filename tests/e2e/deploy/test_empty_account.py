"""Stacks that create their database, in a region without function URLs."""

import json
import os
import subprocess
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import HTTPCookieProcessor, Request, build_opener

import pytest
from samtranslator.yaml_helper import yaml_parse

from e2e.support import aurora
from e2e.support.programs import until
from tools.stack import aws, cargo_build, deploy, sql
from tools.stack.paths import PROJECT, TEMPLATE
from tools.stack.say import Failed

from . import orders

STACK, ZURICH = "shop-jobs", "eu-central-2"
KEY = "a b+c&d=ü%2F"


class TestEmptyAccount:
    @pytest.fixture(autouse=True)
    def account(self, servers):
        self.now, self.folder = servers.now, servers.folder
        self.now["aws"] |= {"AWS_REGION": ZURICH, "AWS_DEFAULT_REGION": ZURICH}
        with aurora.cluster(servers) as self.cluster:
            self.environment = os.environ | self.now["aws"] | {"PGSSLROOTCERT": str(self.cluster.root)}
            yield

    def test_pipeline_passes_smoke_is_operated_under_an_unverified_name_and_leaves_its_cluster(self):
        self.deploy(orders.TEMPLATE)
        with sql.session(self.now["postgres"], "shop") as holder:
            [[process]] = holder.run("begin; lock tailcar_outbox.job; select pg_backend_pid()")
            # This is the first request to the function `api`.
            assert f"pg_terminate_backend({process})" in self.tailcar("status", code=2)
        self.smoke()

        url = self.tailcar("database-url").strip()
        migrate = [cargo_build.program("tailcar"), "migrate"]
        subprocess.run(migrate, env=self.environment | {"DATABASE_URL": url}, check=True)
        self.rows(f"set role {aurora.OWNER}; create table voucher (id serial)")
        self.rows("set role tailcar_shop_consumer_login; insert into voucher default values")

        self.rows(f"""select tailcar_outbox.tailcar_enqueue_job('receipt', '{{"order_id": "unknown"}}', '{KEY}')""")
        until(lambda: self.invoke("relay") and self.rows("select from tailcar_outbox.jobs where status = 'DEAD'"))
        ada = self.become("ada", "Read", "Operate")
        self.use_each_command()
        self.use_console()
        self.invoke("operator", {"action": "resume", "destination": "receipts", "who": "bob", "why": "by hand"})
        names = self.rows("select distinct who from tailcar_outbox.operator_action order by 1")
        assert names == [[f"{ada} (unverified)"], ["bob (unverified)"]]
        self.become("reader", "Read")
        self.tailcar("audit")
        assert "OperatePolicyArn" in self.tailcar("pause", "receipts", "--minutes=5", "--why=test", code=2)

        functions = deploy.describe(self.now, {}, STACK)["functions"].values()
        logs = [line for function in functions for line in aws.follow(self.now, function, lambda: False)]
        cloudformation = aws.client(self.now, "cloudformation")
        assert logs
        assert "Signature" not in str([logs, self.outputs, cloudformation.describe_stack_events(StackName=STACK)])
        self.detach_policies()
        cloudformation.delete_stack(StackName=STACK)
        deploy._wait(self.now, "stack_delete_complete", STACK)
        assert self.clusters() == [self.outputs["OutboxClusterId"]]

    @pytest.mark.slow
    def test_only_a_failed_first_deploy_deletes_the_cluster_and_a_stack_can_be_given_one_that_was_left(self):
        sql.execute(self.now["postgres"], f"alter role {aurora.OWNER} nocreatedb")
        with pytest.raises(Failed, match="does not exist"):
            self.deploy(orders.TEMPLATE)
        assert self.clusters() == []
        sql.execute(self.now["postgres"], f"alter role {aurora.OWNER} createdb")
        self.deploy(orders.TEMPLATE)
        created = self.outputs["OutboxClusterId"]

        given = {"DatabaseOwner": "postgres", "DatabaseHost": f"localhost:{self.cluster.port}", "DatabaseResourceId": "cluster-A"}
        self.deploy(orders.TEMPLATE, NewDatabase="none", **given)

        assert self.clusters() == [created]
        assert self.tailcar("database-url").endswith(f"@{given['DatabaseHost']}/shop?sslmode=verify-full\n")
        self.smoke()

    @pytest.mark.slow
    def test_market_passes_smoke_serves_its_pages_and_takes_news(self):
        self.deploy(TEMPLATE)
        self.smoke()
        self.use_console("/", destination="news")
        response = json.loads(self.invoke("inbox", json.loads((PROJECT / "docs/events/inbox.json").read_text())))
        assert json.loads(response["body"]) == {"new": 1, "known": 0}

    def use_each_command(self):
        for command in ("status", "dead"):
            assert "receipts" in self.tailcar(command, code=1)
        for command in ("jobs", "show"):
            assert KEY in self.tailcar(command, KEY)
        self.tailcar("quarantine")
        self.tailcar("pause", "receipts", "--minutes=5", "--why=test")
        self.rows("select tailcar_outbox.tailcar_enqueue_job('receipt', '{}', 'later', run_at => now() + interval '1 day')")
        for command, job in [("dismiss", KEY), ("redrive", KEY), ("run-now", "later"), ("cancel", "later")]:
            self.tailcar(command, job, "--why=test", "--yes")
        self.tailcar("resume", "receipts", "--why=test")
        assert "(unverified)" in self.tailcar("audit")

    def use_console(self, *pages, destination="receipts"):
        browser = build_opener(HTTPCookieProcessor())
        with subprocess.Popen(self.command("open", "--port=0"), env=self.environment, stdout=subprocess.PIPE, text=True) as console:
            try:
                address = console.stdout.readline().strip()
                origin = address.partition("/pipeline")[0]
                for url in (address, *(origin + page for page in pages)):
                    page = browser.open(url)
                    assert (page.headers.get_content_type(), STACK in page.read().decode()) == ("text/html", True)
                    assert page.headers["content-security-policy"]
                with pytest.raises(HTTPError, match="404"):
                    browser.open(f"{origin}/nothing")
                form = urlencode({"action": "pause", "destination": destination, "length": 1, "why": KEY})
                browser.open(Request(f"{origin}/pipeline/actions", form.encode(), {"origin": origin}))
            finally:
                console.terminate()
        assert self.rows("select why from tailcar_outbox.operator_action order by action_id desc limit 1") == [[KEY]]

    def deploy(self, file, **parameters):
        template = yaml_parse(file.read_text())
        template["Globals"]["Function"]["Environment"]["Variables"]["DATABASE_TLS_ROOT"] = str(self.cluster.root)
        cargo_build.build(sorted({"tailcar", *(name for _, name in deploy._functions(template))}), self.folder / "logs/build.log")
        parameters = {"NewDatabase": "aurora", "DatabaseName": "shop", "Profile": "manual", **parameters}
        deploy.put(self.now, STACK, deploy._with_code(self.now, template), parameters)
        self.outputs = aws.outputs(self.now, STACK)
        assert self.outputs.keys().isdisjoint({"ApiUrl", "OperatorUrl", "InboxUrl"})

    def smoke(self):
        with subprocess.Popen(self.command("smoke"), env=self.environment, stderr=subprocess.PIPE, text=True) as smoke:
            until(lambda: self.invoke("relay") and smoke.poll() is not None)
            said = smoke.stderr.read()
        assert (smoke.returncode, "Could not check" in said) == (0, False), said

    def become(self, user, *policies):
        """Gives the commands a user with only these policies of the stack; returns its ARN."""
        iam = aws.client(self.now, "iam")
        arn = iam.create_user(UserName=user)["User"]["Arn"]
        for policy in policies:
            iam.attach_user_policy(UserName=user, PolicyArn=self.outputs[f"{policy}PolicyArn"])
        key = iam.create_access_key(UserName=user)["AccessKey"]
        self.environment |= {"AWS_ACCESS_KEY_ID": key["AccessKeyId"], "AWS_SECRET_ACCESS_KEY": key["SecretAccessKey"]}
        return arn

    def detach_policies(self):
        iam = aws.client(self.now, "iam")
        for user in iam.list_users()["Users"]:
            for policy in iam.list_attached_user_policies(UserName=user["UserName"])["AttachedPolicies"]:
                iam.detach_user_policy(UserName=user["UserName"], PolicyArn=policy["PolicyArn"])

    def command(self, *arguments):
        return [cargo_build.program("tailcar"), f"--stack={STACK}", *arguments]

    def tailcar(self, *arguments, code=0):
        ended = subprocess.run(self.command(*arguments), env=self.environment, capture_output=True, text=True, check=False)
        assert ended.returncode == code, ended
        return ended.stdout or ended.stderr

    def invoke(self, function, event=None):
        return aws.invoke_or_fail(self.now, f"{STACK}-{function}", event or {})

    def rows(self, statement):
        return sql.execute(self.now["postgres"], statement, "shop")

    def clusters(self):
        return [each["DBClusterIdentifier"] for each in aws.client(self.now, "rds").describe_db_clusters()["DBClusters"]]
