"""Creates a private authority and a server certificate with openssl, and gives them to a PostgreSQL."""

import os
import shutil
import subprocess
from pathlib import Path

from tools.stack import postgres, sql

LOGINS = "host all postgres all password\nhostssl all all all scram-sha-256\n"


def switch_on_tls(server, host):
    """Switches the running server to TLS and passwords for new connections; returns the path of its authority's certificate."""
    folder = Path(server["folder"]) / "tls"
    folder.mkdir(mode=0o755)
    root, certificate, key = make(folder, "server", host), folder / "server.crt", folder / "server.key"
    shutil.chown(key, postgres.as_user().get("user", os.geteuid()))
    for name, value in (("ssl_cert_file", certificate), ("ssl_key_file", key), ("ssl", "on")):
        sql.execute(server, f"alter system set {name} = '{value}'")
    [[logins]] = sql.execute(server, "show hba_file")
    Path(logins).write_text(LOGINS)
    sql.execute(server, "select pg_reload_conf()")
    return root


def make(folder: Path, name: str, host: str) -> Path:
    """Creates a certificate for `host` in `folder`/`name`.{crt,key}; returns the path of its authority's certificate."""
    authority, key = folder / f"{name}-ca.crt", folder / f"{name}-ca.key"
    _openssl("req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", f"/CN={name} authority",
             "-keyout", key, "-out", authority)
    request, names = folder / f"{name}.csr", folder / f"{name}.ext"
    names.write_text(f"subjectAltName=DNS:{host}\n")
    _openssl("req", "-newkey", "rsa:2048", "-nodes", "-subj", f"/CN={host}", "-keyout", folder / f"{name}.key", "-out", request)
    _openssl("x509", "-req", "-in", request, "-CA", authority, "-CAkey", key, "-CAcreateserial", "-days", "2",
             "-extfile", names, "-out", folder / f"{name}.crt")
    return authority


def _openssl(*arguments: object) -> None:
    subprocess.run(["openssl", *map(str, arguments)], check=True, capture_output=True)
