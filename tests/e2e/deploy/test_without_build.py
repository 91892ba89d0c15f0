"""SAM itself, with each samconfig.toml that users get: it uploads a build, and never the source folder."""

import io
import subprocess
import zipfile

import pytest

from tools.stack import aws, sam, tools
from tools.stack.paths import PROJECT

TEMPLATE = """
Transform: AWS::Serverless-2016-10-31
Resources:
  Jobs:
    Type: AWS::Serverless::Function
    Properties: {CodeUri: %s, Handler: bootstrap, Runtime: provided.al2023}
"""


@pytest.mark.parametrize("config", ["samconfig.toml", "cli/templates/samconfig.toml"])
def test_sam_uploads_only_what_it_has_built(servers, tmp_path, config):
    (tmp_path / "samconfig.toml").write_text((PROJECT / config).read_text().replace("@STACK@", "shop"))
    (tmp_path / "template.yaml").write_text(TEMPLATE % ".")
    (tmp_path / ".env").write_text("DATABASE_URL=postgres://ada:hunter2@db/shop")

    s3 = aws.client(servers.now, "s3")
    s3.create_bucket(Bucket="packages")

    def run(*arguments):
        options = {"cwd": tmp_path, "env": sam.environment(servers.now["aws"])}
        return subprocess.run([tools.tool("sam"), *arguments], capture_output=True, text=True, check=False, **options)

    def uploaded():
        buckets = [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]]
        keys = [(name, each["Key"]) for name in buckets for each in s3.list_objects_v2(Bucket=name).get("Contents", [])]
        objects = [io.BytesIO(s3.get_object(Bucket=name, Key=key)["Body"].read()) for name, key in keys]
        return {name for each in objects if zipfile.is_zipfile(each) for name in zipfile.ZipFile(each).namelist()}

    refused = [run("deploy", "--no-confirm-changeset"), run("package", "--s3-bucket=packages")]

    assert uploaded() == set()
    for ended in refused:
        assert ended.returncode != 0 and ".aws-sam/build/template.yaml" in ended.stderr, ended.stderr

    (built := tmp_path / ".aws-sam/build/Jobs").mkdir(parents=True)
    (built / "bootstrap").write_text("#!/bin/sh\n")
    (built.parent / "template.yaml").write_text(TEMPLATE % "Jobs")
    deployed = run("deploy", "--no-confirm-changeset")

    assert deployed.returncode == 0, deployed.stderr
    assert uploaded() == {"bootstrap"}
