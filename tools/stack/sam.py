"""Runs `sam build`, `sam deploy` and `sam delete` with the emulator."""

import os
from pathlib import Path

from samtranslator.yaml_helper import yaml_parse

from . import emulator, tools
from .filled import without_mail
from .paths import PROJECT
from .say import run_logged

STACK = "tailcar"
CONFIG = Path(__file__).with_name("samconfig.toml")
NOWHERE = {"AWS_REGION": emulator.REGION, "AWS_ACCESS_KEY_ID": "none", "AWS_SECRET_ACCESS_KEY": "none"}
"""SAM needs credentials even if it calls nothing."""


def build(template, built, log):
    """Builds the functions of a template into `built`; all builds share the project's target folder."""
    _sam(["build", "--template", template, "--build-dir", built], NOWHERE, log)


def deploy(built, now, parameters, log):
    """Deploys a build to the stack. Parameters that its template does not have are left out."""
    described = yaml_parse((built / "template.yaml").read_text())
    chosen = {"Profile": "local", "DatabaseSecretArn": now["database_secret"], **without_mail(described), **parameters}
    overrides = [f"{name}={value}" for name, value in chosen.items() if name in described["Parameters"]]
    options = ["--config-file", CONFIG, "--template", built / "template.yaml"]
    _sam(["deploy", *options, "--stack-name", STACK, "--parameter-overrides", *overrides], now["aws"], log)


def delete(now, log):
    _sam(["delete", "--stack-name", STACK, "--no-prompts", "--region", emulator.REGION], now["aws"], log)


def environment(reach):
    """The environment of a SAM command; `reach` has the address of AWS."""
    shared = {"CARGO_TARGET_DIR": os.environ.get("CARGO_TARGET_DIR", str(PROJECT / "target"))}
    return {**os.environ, **reach, **shared, "PATH": tools.path_first(), "SAM_CLI_TELEMETRY": "0"}


def _sam(arguments, reach, log):
    run_logged([tools.tool("sam"), *arguments], log, cwd=PROJECT, env=environment(reach))
