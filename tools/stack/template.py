"""Translates template.yaml as SAM does, and lints and scans the result.

`sam validate --lint` checks only the template before its translation. It misses mistakes in what SAM generates (such as a
queue whose visibility timeout is shorter than its function's timeout), so the translation is linted too. Further rules are
tested in tests/e2e/template/.
"""

import functools
import json
import logging
import os
import tempfile
from pathlib import Path

from samtranslator.yaml_helper import yaml_parse

from . import regions, sam, tools
from .paths import HOME, PROJECT, TEMPLATE
from .say import run_logged, step


def check():
    _check("sam validate", [tools.tool("sam"), "validate", "--lint", "--template", TEMPLATE])
    regions.lint({"market": translated(), "orders": translated(PROJECT / "examples/orders/template.yaml")})


def scan() -> None:
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder) / "translated.json"
        file.write_text(json.dumps(translated(), indent=2))
        _check("checkov", [tools.checkov(), "--config-file", Path(__file__).with_name("checkov.yaml"), "--file", file])


def _check(name, command):
    with step(name):
        run_logged(command, HOME / f"logs/{name}.log", cwd=PROJECT, env=sam.environment(sam.NOWHERE))


@functools.cache
def translated(file=TEMPLATE):
    """A template, by default ours, as SAM translates it to CloudFormation."""
    from samtranslator.translator.transform import transform  # imported late: it takes a second, and few commands need it

    os.environ.setdefault("AWS_DEFAULT_REGION", "us-east-1")
    logging.getLogger("samtranslator").setLevel(logging.ERROR)
    source = yaml_parse(file.read_text())
    source["Globals"]["Function"]["CodeUri"] = "s3://bucket/key"  # as `sam package` would set it
    for resource in source["Resources"].values():
        resource["Properties"].pop("CodeUri", None)
    return transform(source, {}, _NoManagedPolicies())


class _NoManagedPolicies:
    """The template defines all roles itself, so SAM has no managed policy to look up."""

    def load(self):
        return {}
