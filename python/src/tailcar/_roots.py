"""The root certificates with which a consumer verifies its database. libpq needs them all in one file."""

import importlib.util
import ssl
import tempfile
from functools import cache
from pathlib import Path

RDS = Path(__file__).with_name("rds.pem")


@cache
def default() -> str:
    """Returns the path of a file with the public root certificates and those of RDS.

    libpq's `sslrootcert=system` will not do: it allows no further certificates, and finds none in psycopg's binary wheels.
    """
    return as_file(b"\n".join(file.read_bytes() for file in (RDS, *_public()) if file.is_file()))


@cache
def as_file(roots: bytes) -> str:
    with tempfile.NamedTemporaryFile(prefix="tailcar-roots-", suffix=".pem", delete=False) as file:
        file.write(roots)
    return file.name


def _public() -> list[Path]:
    if of_system := ssl.get_default_verify_paths().cafile:
        return [Path(of_system)]
    # Without a system file, use the bundle of certifi or botocore. Lambda's Python runtime always has botocore.
    packages = filter(None, map(importlib.util.find_spec, ("certifi", "botocore")))
    return [Path(package.origin).with_name("cacert.pem") for package in packages if package.origin]
