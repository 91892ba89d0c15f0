"""What `Profile=on-demand` adds, and where it is refused."""

import unittest

import pytest

from .translated import SECRET, environments, properties, resources, whole

WAKING = {"Relay", "DeadLetter", "Reconciler", "Operator", "Receiver"}


class WakeUps(unittest.TestCase):
    def test_pipeline_gets_a_queue_for_two_relays_at_once_and_any_other_template_says_why_not(self):
        if "TAILCAR_PIPELINE" in environments()["MigratorFunction"]:
            self.check_pipeline()
        else:
            with pytest.raises(ValueError, match=r"Profile=on-demand (does not suit the market|needs the template)"):
                resources({**SECRET, "Profile": "on-demand"})

    def test_other_profiles_send_no_wake_ups(self):
        for profile in whole()["Mappings"]["Times"].keys() - {"on-demand"}:
            assert "TAILCAR_WAKE_URL" not in str(environments(Profile=profile))

    def check_pipeline(self):
        waking = {name for name in WAKING if f"{name}Function" in whole()["Resources"]}
        standard, on_demand = resources(SECRET), resources({**SECRET, "Profile": "on-demand"})
        changed = {name for name in standard | on_demand if standard.get(name) != on_demand.get(name)}
        assert changed == {"WakeUps", "WakeUpMapping", *(name + part for name in waking for part in ("Function", "Role"))}
        queue, mapping, relay = (on_demand[name]["Properties"] for name in ("WakeUps", "WakeUpMapping", "RelayFunction"))
        assert mapping["ScalingConfig"] == {"MaximumConcurrency": 2}
        assert relay["Timeout"] <= queue["VisibilityTimeout"] < queue["MessageRetentionPeriod"]
        [allowed] = properties("AWS::IAM::ManagedPolicy")["WakePolicy"]["PolicyDocument"]["Statement"]
        assert allowed["Resource"].endswith(f":{queue['QueueName']}")
