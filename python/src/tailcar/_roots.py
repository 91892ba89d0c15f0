"""The authorities that a consumer trusts. libpq takes them as one file."""

import importlib.util
import ssl
import tempfile
from functools import cache
from pathlib import Path

RDS = Path(__file__).with_name("rds.pem")


@cache
def default() -> str:
    """The public ones and those of RDS. libpq's `system` excludes any other, and finds nothing in psycopg's binary wheels."""
    return as_file(b"\n".join(file.read_bytes() for file in (RDS, *_public()) if file.is_file()))


@cache
def as_file(roots: bytes) -> str:
    with tempfile.NamedTemporaryFile(prefix="tailcar-roots-", suffix=".pem", delete=False) as file:
        file.write(roots)
    return file.name


def _public() -> list[Path]:
    if of_system := ssl.get_default_verify_paths().cafile:
        return [Path(of_system)]
    # Lambda's runtime has the second.
    packages = filter(None, map(importlib.util.find_spec, ("certifi", "botocore")))
    return [Path(package.origin).with_name("cacert.pem") for package in packages if package.origin]
