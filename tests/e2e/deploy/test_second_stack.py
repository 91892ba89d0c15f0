"""Two stacks of the orders example meet on one database. The waits are tested with the migrator, in Rust."""

import pytest
from samtranslator.yaml_helper import yaml_parse

from tools.stack import aws, cargo_build, deploy, sql
from tools.stack.say import Failed
from tools.stack.servers import DATABASE

from .orders import TEMPLATE


def test_second_stack_is_refused_and_rolled_back_unless_it_shares_or_the_first_is_deleted(servers):
    now, cloudformation = servers.now, aws.client(servers.now, "cloudformation")
    cargo_build.build(["orders"], servers.folder / "logs/build.log")
    template = deploy._with_code(now, yaml_parse(TEMPLATE.read_text()))

    def put(stack, shares=False, **parameters):
        template["Resources"]["Schema"]["Properties"]["ShareOutbox"] = shares
        deploy.put(now, stack, template, {"Profile": "manual", **deploy.where(now, template), **parameters})

    def delete(stack):
        cloudformation.delete_stack(StackName=stack)
        deploy._wait(now, "stack_delete_complete", stack)

    def recorded():
        query = "select split_part(unnest(stacks), '/', 2) from tailcar_outbox.tailcar_runner"
        return [name for (name,) in sql.execute(now["postgres"], query, DATABASE)]

    def staging_is_refused(status):
        aws.invoke_or_fail(now, "production-relay", {})
        with pytest.raises(Failed, match=r"the stack production .* a different DatabaseName"):
            put("staging")
        assert cloudformation.describe_stacks(StackName="staging")["Stacks"][0]["StackStatus"] == status
        assert recorded() == ["production"]

    put("production")
    staging_is_refused("ROLLBACK_COMPLETE")
    sql.execute(now["postgres"], "create database staging")
    put("staging", DatabaseName="staging")
    staging_is_refused("UPDATE_ROLLBACK_COMPLETE")
    assert aws.environment(now, "staging-relay")["DATABASE_NAME"] == "staging"

    put("staging", shares=True)
    assert recorded() == ["production", "staging"]
    delete("production")
    put("staging")
    assert recorded() == ["staging"]

    delete("staging")
    put("staging")
    assert recorded() == ["staging"]
