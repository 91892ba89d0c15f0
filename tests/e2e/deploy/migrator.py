"""The migrator of the orders example on a real database, behind stand-ins for Lambda, Secrets Manager and CloudFormation."""

import json
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

from tools.bench.function import Function
from tools.bench.loopback import serve
from tools.stack import cargo_build

ARN = "arn:aws:secretsmanager:us-east-1:000000000000:secret:shop-jobs-database-abcdef"
STACK = "arn:aws:cloudformation:us-east-1:000000000000:stack/shop-jobs/1"
NO_TIME_TO_RETRY = {"FUNCTION_TIMEOUT_SECONDS": "30"}


class Migrator:
    def __init__(self, secret: dict[str, Any], log: Path) -> None:
        self.secret, self.log = secret, log
        self.variables = {"DATABASE_NAME": "shop"}
        self.bucket = f"http://{serve(lambda *_: ({}, b''))}"

    @contextmanager
    def sandbox(self, **variables: str) -> Iterator[Function]:
        settings = {"TAILCAR_FUNCTION": "migrator", "DATABASE_URL": "", "DATABASE_SECRET_ARN": ARN} | self.variables | variables
        with closing(Function(cargo_build.program("orders"), "", settings, self._read_secret, log=self.log)) as function:
            yield function

    def first_deploy(self, **variables: str) -> Any:
        """Returns the response to CloudFormation."""
        request = {"RequestType": "Create", "StackId": STACK, "RequestId": "1", "LogicalResourceId": "Schema"}
        properties = {"Database": [ARN, "", self.variables["DATABASE_NAME"]]}
        with self.sandbox(**variables) as function:
            return function.invoke(request | {"ResponseURL": self.bucket, "ResourceProperties": properties})

    def failure(self) -> str:
        response = self.first_deploy(**NO_TIME_TO_RETRY)
        assert response["Status"] == "FAILED", response
        return str(response["Reason"])

    def succeeds(self) -> None:
        response = self.first_deploy()
        assert response["Status"] == "SUCCESS", response["Reason"]

    def _read_secret(self, _: bytes) -> bytes:
        return json.dumps({"SecretString": json.dumps(self.secret)}).encode()
