"""A stack with `Profile=on-demand`, upgraded and rolled back. It has no schedules, so only wake-ups move its jobs."""

import pytest

from e2e.support.release import WITH_ON_DEMAND
from tools.stack import aws, sam

from .examples import on_todays_crates
from .pipeline import PipelineStack
from .workspace import TODAY

pytestmark = pytest.mark.releases(*WITH_ON_DEMAND)


class OnDemandStack(PipelineStack):
    PROFILE = "on-demand"
    EVENT_TYPES = ("SQS",)

    def entries_when_asleep(self):
        idle = "select from tailcar_wake_up where holder is null and not exists (select from job where finished_at is null)"
        self.until("all jobs are done and the relay has left", lambda: self.rows(idle))
        return sorted(name for (name,) in self.rows("delete from entry returning name"))


def test_wake_ups_of_each_version_outlast_a_deploy_and_wake_the_relay_of_each(release, old, servers, monkeypatch):
    new = on_todays_crates(release)
    new.build("ledger")
    stack = OnDemandStack(servers.now, servers.folder, old)
    # The service keeps the URL of the first deploy.
    monkeypatch.setenv("TAILCAR_WAKE_URL", aws.outputs(stack.now, sam.STACK)["WakeUrl"])

    for step, (before, after, template) in enumerate([(old, new, TODAY), (new, old, old), (old, new, old)]):
        stack.listen(False)
        stack.write(before, "enqueue", name := f"before deploy {step}")
        stack.install(after, template)
        stack.listen(True)
        assert stack.entries_when_asleep() == [name]

        for writer in (old, new):
            stack.write(writer, "enqueue", name := f"by {writer.name} after deploy {step}")
            assert stack.entries_when_asleep() == [name]
