"""Fills in a template's parameters, conditions and references with the emulator's CloudFormation engine.

Nothing is deployed. References become names: `NewsQueue`, and `NewsQueue.Arn` for attributes.
"""

import logging
from typing import Any

ATTRIBUTES = ("Arn", "Name", "QueueName", "Version")


def resources(template, parameters):
    """The resources by name; raises ValueError if a rule refuses the parameters."""
    logging.getLogger("kms").setLevel(logging.ERROR)  # it warns that it cannot sign
    from ministack.services.cloudformation import engine  # imported late: it takes a second, and few commands need it

    given = [{"Key": name, "Value": str(value)} for name, value in (without_mail(template) | parameters).items()]
    values = engine._resolve_parameters(template, given)
    conditions = engine._evaluate_conditions(template, values)
    engine._evaluate_rules(template, values, conditions)
    wanted = {name: part for name, part in template["Resources"].items() if conditions.get(part.get("Condition"), True)}
    made = {name: {"PhysicalResourceId": name, "Attributes": {part: f"{name}.{part}" for part in ATTRIBUTES}} for name in wanted}
    made["Schema"]["Attributes"]["RolePrefix"] = "tailcar_"
    if "OutboxCluster" in made:
        made["OutboxCluster"]["Attributes"] = {"Endpoint.Address": "cluster", "Endpoint.Port": "5432", "DBClusterResourceId": "cluster-A"}
    known = (made, values, conditions, template.get("Mappings", {}), "STACK", "STACK")
    return {name: engine._resolve_refs(part, *known) for name, part in wanted.items()}


def without_mail(template: Any) -> dict[str, str]:
    """The parameter that sends a stack's alarms to nobody. The template of an earlier release has a default for that."""
    declared = template["Parameters"].get("AlarmEmail")
    return {"AlarmEmail": "none"} if declared and "Default" not in declared else {}


def listed(value):
    """Wraps a single value in a list: CloudFormation accepts both."""
    return value if isinstance(value, list) else [value]
