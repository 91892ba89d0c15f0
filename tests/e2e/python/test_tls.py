"""Whom a consumer in Python trusts. An authority in the system's file stands for a public one, such as Neon's."""

import subprocess

from e2e.support import certificates
from tools.stack import postgres
from tools.stack.python import environment

CONNECT = "import os, psycopg, tailcar._connections.login as login; psycopg.connect(**login.Login(os.environ).parameters())"


def test_public_authority_is_trusted_unless_the_user_names_roots(server):
    root = certificates.switch_on_tls(server, "localhost")
    stranger = certificates.make(root.parent, "stranger", "localhost")
    login = {"DATABASE_URL": postgres.url(server, "postgres").replace("127.0.0.1", "localhost"), "DATABASE_TLS": "verify-full"}

    def error(**files):
        variables = environment.variables() | login | files
        return subprocess.run(["python", "-c", CONNECT], env=variables, capture_output=True, text=True, check=False).stderr

    assert error(SSL_CERT_FILE=root) == ""
    assert error(SSL_CERT_FILE=stranger, DATABASE_TLS_ROOT=root) == ""
    assert "certificate verify failed" in error(SSL_CERT_FILE=stranger)
    assert "certificate verify failed" in error(SSL_CERT_FILE=root, DATABASE_TLS_ROOT=stranger)
