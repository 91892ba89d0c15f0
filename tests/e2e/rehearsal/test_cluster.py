"""An upgrade leaves the cluster alone that the last release's template has created. A new one would be empty."""

import pytest
from samtranslator.yaml_helper import yaml_parse

from e2e.support import aurora
from e2e.support.release import LAST
from tools.stack import aws, cargo_build, deploy, sql
from tools.stack.paths import PROJECT

STACK = "shop-jobs"


@pytest.mark.parametrize("file", ["template.yaml", "examples/orders/template.yaml"])
def test_cluster_is_described_as_in_the_last_release(file):
    """The emulator need not know which properties replace a cluster, so none may change."""
    before, after = (yaml_parse((root / file).read_text())["Resources"]["OutboxCluster"] for root in (LAST.source(), PROJECT))

    assert after == before


def test_upgrade_keeps_the_cluster_and_its_jobs(servers):
    """Both templates get today's programs, since only the template decides about the cluster."""
    now = servers.now

    def put(root):
        template = yaml_parse((root / "examples/orders/template.yaml").read_text())
        template["Globals"]["Function"]["Environment"]["Variables"]["DATABASE_TLS_ROOT"] = str(cluster.root)
        parameters = {"NewDatabase": "aurora", "DatabaseName": "shop", "Profile": "manual"}
        deploy.put(now, STACK, deploy._with_code(now, template), parameters)
        return [(each["DBClusterIdentifier"], each["DbClusterResourceId"]) for each in rds.describe_db_clusters()["DBClusters"]]

    cargo_build.build(["orders"], servers.folder / "logs/build.log")
    rds = aws.client(now, "rds")
    with aurora.cluster(servers) as cluster:
        [created] = put(LAST.source())
        sql.execute(now["postgres"], """select tailcar_outbox.tailcar_enqueue_job('receipt', '{"order_id": "unknown"}')""", "shop")

        assert put(PROJECT) == [created]

        assert '"published":1' in aws.invoke_or_fail(now, f"{STACK}-relay", {}).replace(" ", "")
