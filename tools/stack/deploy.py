"""Builds the functions of a template and deploys them to the emulator with CloudFormation.

Releases and the rehearsal use SAM instead.
"""

import hashlib
import io
import json
import re
import shlex
import zipfile
from contextlib import suppress

from botocore.exceptions import ClientError, WaiterError
from samtranslator.yaml_helper import yaml_parse

from . import aws, scaffold, state
from .cargo_build import ALL_FUNCTIONS, build, program
from .filled import without_mail
from .paths import PROJECT, TEMPLATE
from .say import Failed, step

BUCKET = "tailcar-deployments"
POLLING = {"Delay": 1, "MaxAttempts": 300}
MODEL_TIMES = {"ConsumerTimeout": 45, "Visibility": 50, "ReconcilerDelay": 55}
"""The local profiles would give a language model 3 s. With these times it has as long as on AWS."""


def deploy(folder, now, parameters, template=TEMPLATE, also=(), times=None):
    """Builds, deploys and migrates the database; returns the new state, which is also saved.

    Also builds the programs named in `also`. `times` replaces some of the local profiles' times, unless a language model runs.
    """
    stack, described = scaffold.stack_of(template), yaml_parse(template.read_text())
    elsewhere = any("CodeUri" in function["Properties"] for function, _ in _functions(described))
    in_one = template == TEMPLATE
    programs = [ALL_FUNCTIONS] if in_one else [name for _, name in _functions(described)]
    build(sorted({*programs, *also}), folder / "logs/build.log", elsewhere)
    if template == TEMPLATE and (now["emulator"].get("has_model") or _has_model_server(parameters)):
        times = MODEL_TIMES
    if times:
        for profile in ("local", "manual"):
            described["Mappings"]["Times"][profile].update(times)
    with step(f"Deploying {stack}"):
        put(now, stack, _with_code(now, described, in_one), {"Profile": "local", **where(now, described), **parameters})
    now = {**now, **describe(now, parameters, stack), "emulator_pid": now["emulator"]["pid"]}
    state.save(now, folder / "stack.json")
    with step("Migrating the database"):  # template.yaml does it during its deploy, other templates may not
        aws.invoke_or_fail(now, now["functions"]["migrator"], {})
    return now


def _has_model_server(parameters: dict[str, str]) -> bool:
    """Whether the configuration is a file with `url` under `[model]`."""
    file = PROJECT / (parameters.get("ConfigUri") or "tailcar.toml")
    text = file.read_text("utf-8-sig", "replace") if file.is_file() else ""
    return re.search(r"^ *\[model\].*(\n(?! *\[).*)*\n *url *=", text, re.MULTILINE) is not None


def where(now, described):
    """The parameter that tells a template where the database is."""
    if "DatabaseUrl" in described["Parameters"]:
        return {"DatabaseUrl": now["database_url"]}
    named = {} if "Default" in described["Parameters"]["DatabaseName"] else {"DatabaseName": now["database_url"].rpartition("/")[2]}
    return {"DatabaseSecretArn": now["database_secret"], **named}


def put(now, stack, described, parameters):
    """Creates or updates a stack and waits until it is complete."""
    cloudformation = aws.client(now, "cloudformation")
    parameters = {**without_mail(described), **parameters}
    options = {
        "StackName": stack,
        "TemplateURL": _upload(now, json.dumps(described).encode(), "template"),
        "Parameters": [{"ParameterKey": name, "ParameterValue": value} for name, value in parameters.items()],
        "Capabilities": ["CAPABILITY_IAM", "CAPABILITY_AUTO_EXPAND"],
    }
    status = {each["StackName"]: each["StackStatus"] for each in cloudformation.describe_stacks()["Stacks"]}.get(stack)
    if status == "ROLLBACK_COMPLETE":  # its first deploy failed: CloudFormation can only delete it
        cloudformation.delete_stack(StackName=stack)
        _wait(now, "stack_delete_complete", stack)
    is_new = status in (None, "ROLLBACK_COMPLETE")
    try:
        (cloudformation.create_stack if is_new else cloudformation.update_stack)(**options)
    except ClientError as refused:
        if "No updates are to be performed" in str(refused):
            return
        raise Failed(str(refused)) from refused
    _wait(now, "stack_create_complete" if is_new else "stack_update_complete", stack)


def describe(now, parameters, stack="tailcar"):
    """The deployed resources, by package and destination."""
    outputs = aws.outputs(now, stack)
    names = [value for name, value in outputs.items() if name.endswith("FunctionName")]
    plain = [name for name in outputs if name.endswith("QueueUrl") and not name.endswith("DeadLetterQueueUrl")]
    destinations = [name.removesuffix("QueueUrl") for name in plain]
    return {
        "functions": {name.removeprefix(f"{stack}-"): name for name in names},
        "queues": {name.lower(): outputs[f"{name}QueueUrl"] for name in destinations},
        "dead_letter_queues": {name.lower(): outputs[f"{name}DeadLetterQueueUrl"] for name in destinations},
        "bucket": outputs.get("ArtifactBucket"),
        "config": parameters.get("ConfigUri", ""),
    }


def _functions(described):
    """Yields each function of a template and the name of its program."""
    for resource in described["Resources"].values():
        if resource["Type"] == "AWS::Serverless::Function":
            yield resource, resource["Metadata"]["BuildProperties"]["Binary"]


def _with_code(now, described, in_one=False):
    """Returns the template with each function's code uploaded. With `in_one`, they all run from ALL_FUNCTIONS."""
    s3 = aws.client(now, "s3")
    region = now["aws"]["AWS_REGION"]
    located = {} if region == "us-east-1" else {"CreateBucketConfiguration": {"LocationConstraint": region}}
    with suppress(s3.exceptions.BucketAlreadyOwnedByYou):  # the emulator says so after it was interrupted
        s3.create_bucket(Bucket=BUCKET, **located)
    for resource, name in _functions(described):
        package = _package(program(ALL_FUNCTIONS), name) if in_one else _package(program(name))
        key = _upload(now, package, name).rpartition("/")[2]
        resource["Properties"]["CodeUri"] = {"Bucket": BUCKET, "Key": key}
    return described


def _package(built, *arguments):
    """Zips a script that starts the built program in place, since the emulator runs functions as processes of this machine.

    The script changes with the program, otherwise CloudFormation would not update the function.
    """
    script = f"#!/bin/sh\n# built at {built.stat().st_mtime_ns}\nexec {shlex.join([str(built), *arguments])}\n"
    packed, entry = io.BytesIO(), zipfile.ZipInfo("bootstrap")  # without a time, so that the same script gives the same bytes
    entry.external_attr = 0o755 << 16
    with zipfile.ZipFile(packed, "w") as archive:
        archive.writestr(entry, script)
    return packed.getvalue()


def _upload(now, content, name):
    """Stores `content` under a name with its hash; returns the address."""
    key = f"{name}-{hashlib.sha256(content).hexdigest()}"
    aws.client(now, "s3").put_object(Bucket=BUCKET, Key=key, Body=content)
    return f"{now['aws']['AWS_ENDPOINT_URL']}/{BUCKET}/{key}"


def _wait(now, event, stack):
    """Waits for a stack; if it fails, raises CloudFormation's reasons."""
    try:
        aws.client(now, "cloudformation").get_waiter(event).wait(StackName=stack, WaiterConfig=POLLING)
    except WaiterError as failed:
        reasons = aws.failures(now, stack)
        if "has been modified" in "".join(reasons):
            reasons.append("This stack's data is from an older commit, before a migration was edited. `make clean-local` removes it.")
        raise Failed("\n".join([f"CloudFormation: {failed}", *reasons])) from failed
