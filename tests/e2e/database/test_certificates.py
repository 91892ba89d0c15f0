"""The command and libpq's `psql` try the same servers with the same settings, and must agree."""

import shutil
import subprocess
from itertools import product
from pathlib import Path

import pytest

from e2e.support.programs import until
from tools.stack import postgres, sql
from tools.stack.servers import DATABASE

NAMES = "subjectAltName=DNS:localhost"
AUTHORITY = "basicConstraints=critical,CA:true"
# Each has its issuer, its common name, its extensions, and its days. Without extensions it is of version 1.
CERTIFICATES = {
    "root": (None, "root", AUTHORITY, 2),
    "stranger": (None, "root", AUTHORITY, 2),
    "expired-root": (None, "expired", AUTHORITY, -1),
    "intermediate": ("root", "intermediate", AUTHORITY, 2),
    "limited": ("root", "limited", f"{AUTHORITY}\nnameConstraints=critical,permitted;DNS:example.com", 2),
    "client": ("root", "postgres", "", 2),
    "usual": ("root", "db", NAMES, 2),
    "version-1": ("root", "localhost", "", 2),
    "version-1-of-another-host": ("root", "db", "", 2),
    "version-1-expired": ("root", "localhost", "", -1),
    "self-signed": (None, "localhost", AUTHORITY, 2),
    "self-signed-expired": (None, "localhost", AUTHORITY, -1),
    "common-name-only": ("root", "localhost", "basicConstraints=CA:false", 2),
    "of-another-host": ("root", "localhost", "subjectAltName=DNS:db.example.com", 2),
    "for-clients-only": ("root", "db", f"{NAMES}\nextendedKeyUsage=clientAuth", 2),
    "by-intermediate": ("intermediate", "db", NAMES, 2),
    "by-expired-root": ("expired-root", "db", NAMES, 2),
    "beyond-its-issuers-limit": ("limited", "db", NAMES, 2),
    "version-1-by-intermediate": ("intermediate", "localhost", "", 2),
    "p-521": (None, "localhost", AUTHORITY, 2),
    "by-p-521": ("p-521", "db", NAMES, 2),
}
NAMED = list(CERTIFICATES)
SERVERS = NAMED[NAMED.index("usual") : NAMED.index("version-1-by-intermediate")]
AUTHORITY_CONFIG = "[ca]\ndefault_ca = own\n[own]\ndatabase = index\ncrlnumber = number\ndefault_md = sha256\n"
UNENCRYPTED = "select count(*) from pg_stat_ssl join pg_stat_activity using (pid) where application_name ~ 'tailcar' and not ssl"
WORKER = ("tailcar", "worker", "jobs", "--processes=1")


def openssl(folder, *arguments):
    subprocess.run(["openssl", *arguments], cwd=folder, check=True, capture_output=True)


def root_of(name):
    issuer = CERTIFICATES[name][0]
    return root_of(issuer) if issuer else name


@pytest.fixture(scope="module")
def files(scratch):
    folder = scratch()
    for name, (issuer, common_name, extensions, days) in CERTIFICATES.items():
        curve = f"ec_paramgen_curve:{'P-521' if name == 'p-521' else 'P-256'}"
        key = ["-newkey", "rsa:2048"] if name in ("root", "version-1") else ["-newkey", "ec", "-pkeyopt", curve]
        openssl(folder, "req", *key, "-nodes", "-subj", f"/CN={common_name}", "-keyout", f"{name}.key", "-out", "request")
        (folder / "extensions").write_text(extensions)
        signer = ["-CA", f"{issuer}.crt", "-CAkey", f"{issuer}.key", "-CAcreateserial"] if issuer else ["-signkey", f"{name}.key"]
        extended = ["-extfile", "extensions"] if extensions else []
        openssl(folder, "x509", "-req", "-in", "request", *signer, *extended, "-days", str(days), "-out", f"{name}.crt")
        if issuer and CERTIFICATES[issuer][0]:
            with open(folder / f"{name}.crt", "a") as chain:
                chain.write((folder / f"{issuer}.crt").read_text())
    return folder


class TestCertificates:
    @pytest.fixture(autouse=True)
    def begin(self, site, files):
        self.site, self.files = site, files
        self.at_home = site.folder / ".postgresql"
        self.at_home.mkdir()

    def serve(self, name, logins="hostssl all all all trust", **settings):
        server = self.site.server
        key = Path(shutil.copy(self.files / f"{name}.key", server["folder"]))
        shutil.chown(key, key.parent.stat().st_uid)
        # The tests' own statements come without TLS.
        [[rules]] = sql.execute(server, "show hba_file")
        Path(rules).write_text(f"hostnossl postgres all all trust\n{logins}\n")
        settings |= {"ssl_cert_file": self.files / f"{name}.crt", "ssl_key_file": key, "ssl_ca_file": self.files / "root.crt"}
        for setting, value in (settings | {"ssl": "on"}).items():
            sql.execute(server, f"alter system set {setting} = '{value}'")
        sql.execute(server, "select pg_reload_conf()")
        until(lambda: sql.execute(server, "show ssl") == [["on"]])

    def serve_with_channel_binding(self):
        self.serve("usual", logins="hostssl all all all scram-sha-256", password_encryption="scram-sha-256")
        sql.execute(self.site.server, f"alter role postgres password '{self.site.server['password']}'")

    def url(self, query):
        return f"postgres://postgres@localhost:{self.site.server['port']}/{DATABASE}?{query}"

    def verdicts(self, query, **variables):
        """Whether libpq connects, and whether the command does."""
        of_libpq = self.site.run(postgres.programs() / "psql", "-Xwc", "select", self.url(query), **variables)
        self.said = self.site.run("tailcar", "audit", "--database", DATABASE_URL=self.url(query), **variables)
        return of_libpq.returncode == 0, self.said.returncode == 0

    @pytest.mark.parametrize("name", SERVERS)
    def test_command_accepts_exactly_the_servers_that_libpq_accepts(self, name):
        self.serve(name)
        modes, roots = ("require", "verify-ca", "verify-full"), (root_of(name), "stranger", "missing")
        queries = [f"sslmode={mode}&sslrootcert={self.files}/{root}.crt" for mode, root in product(modes, roots)]

        verdicts = {query: self.verdicts(query) for query in ["", "sslmode=allow", "sslmode=require", "sslmode=disable", *queries]}

        assert {query: both for query, both in verdicts.items() if both[0] != both[1]} == {}
        assert {of_libpq for of_libpq, _ in verdicts.values()} == {True, False}

    @pytest.mark.parametrize("name", ["version-1", "self-signed"])
    def test_handshake_of_tls_1_2_is_verified_too(self, name):
        self.serve(name, ssl_max_protocol_version="TLSv1.2")

        assert self.verdicts(f"sslmode=verify-full&sslrootcert={self.files}/{root_of(name)}.crt") == (True, True)

    def test_default_files_and_variables_count(self):
        self.serve("usual", logins="hostssl all all all cert")
        assert self.verdicts("sslmode=require") == (False, False)
        for name, default in {"client.crt": "postgresql.crt", "client.key": "postgresql.key", "stranger.crt": "root.crt"}.items():
            shutil.copy(self.files / name, self.at_home / default)

        assert self.verdicts("sslmode=require") == (False, False)
        assert self.verdicts("", PGSSLMODE="verify-full", PGSSLROOTCERT=f"{self.files}/root.crt") == (True, True)
        shutil.copy(self.files / "root.crt", self.at_home)
        assert self.verdicts("sslmode=verify-full") == (True, True)
        assert self.verdicts(f"sslcert={self.files}/self-signed.crt&sslkey={self.files}/self-signed.key") == (False, False)
        assert "check that the server trusts the issuer of sslcert" in self.said.stderr

    def test_revoked_certificate_is_refused(self):
        self.serve("usual")
        shutil.copy(self.files / "root.crt", self.at_home)
        (self.at_home / "index").touch()
        (self.at_home / "number").write_text("01")
        (self.at_home / "config").write_text(AUTHORITY_CONFIG)
        authority = ("ca", "-config", "config", "-cert", "root.crt", "-keyfile", self.files / "root.key")

        for revoked, is_accepted in [("of-another-host", True), ("usual", False)]:
            openssl(self.at_home, *authority, "-revoke", self.files / f"{revoked}.crt")
            openssl(self.at_home, *authority, "-gencrl", "-crldays", "2", "-out", "root.crl")

            assert self.verdicts("sslmode=verify-full") == (is_accepted, is_accepted), self.said

    def test_public_authorities_are_trusted_only_without_a_root_and_with_the_right_name(self):
        system = {"SSL_CERT_FILE": f"{self.files}/root.crt"}
        self.serve("usual")
        assert self.verdicts("sslmode=verify-full", **system)[1] and self.verdicts("sslrootcert=system", **system)[1]
        assert not self.verdicts(f"sslmode=verify-ca&sslrootcert={self.files}/stranger.crt", **system)[1]

        self.serve("of-another-host")

        until(lambda: not self.verdicts("sslmode=verify-ca", **system)[1])

    def test_no_demand_on_the_server_is_ignored(self):
        self.serve("usual", ssl_max_protocol_version="TLSv1.2")
        (self.site.folder / ".pg_service.conf").write_text(f"[s]\nsslmode=verify-full\nsslrootcert={self.files}/stranger.crt\n")

        for query, variables, words in [
            ("", {"PGSSLMODE": "verify_full"}, "check PGSSLMODE"),
            ("service=s", {}, "does not read libpq service files"),
            ("", {"PGSERVICE": "s"}, "does not read libpq service files"),
            (f"requiressl=1&sslrootcert={self.files}/stranger.crt", {}, f" with {self.files}/stranger.crt"),
            ("sslmode=require&ssl_min_protocol_version=TLSv1.3", {}, "ssl_min_protocol_version"),
            ("sslmode=require&channel_binding=require", {}, "does not support channel_binding"),
            ("", {"PGGSSENCMODE": "require"}, "does not support gssencmode"),
            ("require_auth=scram-sha-256", {}, "does not support require_auth"),
        ]:
            assert self.verdicts(query, **variables) == (False, False) and words in self.said.stderr, self.said

    def test_each_refusal_names_a_remedy_that_works(self):
        login = {"PGPASSWORD": self.site.server["password"]}

        def check(query, variables, remedy, remedied):
            assert not self.verdicts(query, **login, **variables)[1] and remedy in self.said.stderr, self.said
            assert self.verdicts(remedied, **login, **variables)[1], self.said

        check("sslmode=disable&require_auth=scram-sha-256", {}, "remove require_auth from the URL", "sslmode=disable")
        check("", {"PGSERVICE": "other"}, "sslmode=prefer if it has none", "sslmode=prefer")
        check("ssl=require", {}, "(and ssl, if the URL has it) to disable", "ssl=disable")
        self.serve_with_channel_binding()
        check("ssl=required", {}, "invalid ssl parameter in DATABASE_URL: expected disable", "ssl=require")
        for demand in ("sslmode=require&channel_binding=require", "ssl=verify-full", "sslmode=verify-full&ssl=disable"):
            check(demand, {}, "set sslrootcert to its CA certificate file", f"{demand}&sslrootcert={self.files}/root.crt")

    def test_ignored_parameter_is_named_without_its_value(self):
        assert self.verdicts("pool_mode=hunter2&application_name=shop", PGPASSWORD=self.site.server["password"])[1]

        assert self.said.stderr.count("warning") == 1 and "ignore the pool_mode parameter" in self.said.stderr
        assert "hunter2" not in self.said.stderr

    def test_public_authority_stands_in_for_channel_binding(self):
        self.serve_with_channel_binding()
        variables = {"PGPASSWORD": self.site.server["password"], "SSL_CERT_FILE": f"{self.files}/root.crt"}

        assert self.verdicts("sslmode=require&channel_binding=require", **variables) == (True, True), self.said

    @pytest.mark.parametrize(
        ("name", "logins", "mode", "remedy"),
        [
            ("usual", "hostnossl", "prefer", "set sslmode=disable"),
            ("p-521", "hostssl", "require", "P-521 curve for its key"),
            ("by-p-521", "hostssl", "verify-full", "have the certificate signed with"),
        ],
    )
    def test_worker_exits_with_the_remedy_where_only_libpq_connects(self, name, logins, mode, remedy):
        self.serve(name, logins=f"{logins} all all all trust")
        query = f"sslmode={mode}&sslrootcert={self.files}/{root_of(name)}.crt"
        assert self.verdicts(query) == (True, False)

        ended = self.site.run(*WORKER, DATABASE_URL=self.url(query))

        assert ended.returncode == 2 and remedy in ended.stderr, ended

    def test_worker_exits_with_the_remedy_if_it_cannot_verify_what_libpq_can(self):
        self.serve("version-1-by-intermediate")
        url = self.url(f"sslmode=verify-full&sslrootcert={self.files}/root.crt")

        ended = self.site.run(*WORKER, DATABASE_URL=url)

        assert ended.returncode == 2 and "add its direct issuer's certificate to sslrootcert" in ended.stderr
        chain = ("intermediate", "root")
        (self.at_home / "root.crt").write_text("".join((self.files / f"{name}.crt").read_text() for name in chain))
        assert self.verdicts("sslmode=verify-full") == (True, True)

    def test_command_under_django_verifies_the_server_if_django_demands_channel_binding(self):
        self.serve_with_channel_binding()
        login = f'PORT={self.site.server["port"]}, PASSWORD="{self.site.server["password"]}"'
        self.site.configure_django(f'HOST="localhost", {login}, OPTIONS={{"channel_binding": "require"}}')

        assert "does not support channel_binding" in self.site.run("python", "manage.py", "migrate").stderr
        assert self.site.run("python", "manage.py", "migrate", PGSSLROOTCERT=f"{self.files}/root.crt").returncode == 0

    @pytest.mark.parametrize("host", [("worker", "--processes=1"), ("run",)], ids=lambda host: host[0])
    def test_django_migrates_and_runs_tasks_on_a_server_with_a_certificate_of_version_1(self, host):
        self.serve("version-1", logins="host all all all trust")
        self.site.configure_django(f'HOST="localhost", PORT={self.site.server["port"]}')
        migrated = self.site.run("python", "manage.py", "migrate")
        assert migrated.returncode == 0, migrated.stderr

        with self.site.start("python", "manage.py", "tailcar", *host):
            self.site.run_tasks("encrypted")

            assert self.site.rows(UNENCRYPTED) == [[0]]
