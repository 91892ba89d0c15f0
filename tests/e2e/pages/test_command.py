"""The command on a deployed stack: where its key goes, SSO, and a terminal."""

import hashlib
import json
import os
import pty
import subprocess
import tempfile
import threading
import urllib.request
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from tools.stack import cargo_build, pages, process

from .site import PageTest


@contextmanager
def listening(response):
    """Yields the address of a server on another port, and the headers of its requests."""
    requests = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            requests.append({name.lower(): value for name, value in self.headers.items()})
            self.send_response(200)
            self.send_header("content-type", "text/plain")
            self.end_headers()
            self.wfile.write(json.dumps(response).encode())

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}", requests
        server.shutdown()


class Command(PageTest):
    def folder(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        return Path(folder.name)

    def test_key_reaches_no_other_port_and_two_proxies_keep_their_own(self):
        page, script = self.site.page, urllib.request.build_opener(urllib.request.HTTPCookieProcessor())
        second, address = pages.serve(self.site.now, self.folder())
        self.addCleanup(process.end, second)
        page.goto(address)
        page.wait_for_selector("main")
        self.assertIn(b"<main", script.open(address).read())

        with listening({}) as (neighbour, requests):
            page.goto(neighbour)
            script.open(neighbour).close()
            for port in (second["port"], self.site.port):
                self.assertEqual(page.goto(f"http://127.0.0.1:{port}/pipeline").status, 200)

        self.assertGreaterEqual(len(requests), 2)
        self.assertEqual([headers for headers in requests if {"cookie", "authorization"} & headers.keys()], [])

    @contextmanager
    def shared(self, *flags):
        """Yields a browser's page that is logged in to a console with a fixed key."""
        command, key = [cargo_build.program("tailcar"), "open", "--stack=tailcar", "--listen=127.0.0.1:0", *flags], "k" * 32
        variables = self.site.now["aws"] | {"TAILCAR_CONSOLE_KEY": key}
        with subprocess.Popen(command, env=variables, stdout=subprocess.PIPE, text=True) as server:
            try:
                with self.site.page.context.browser.new_context(http_credentials={"username": "ada", "password": key}) as context:
                    page = context.new_page()
                    page.goto(server.stdout.readline().strip().replace("127.0.0.1", "localhost"))
                    yield page
            finally:
                server.terminate()

    def test_shared_key_is_named_in_a_stacks_audit_log_and_a_read_only_console_has_no_buttons(self):
        self.site.invoke("relay")
        with self.shared() as page:
            page.goto(f"{page.url}/resume?destination=news")
            page.fill("[name=why]", "shared")
            with page.expect_navigation():
                page.click("button.primary")
        self.assertRegex(str(self.site.sql("select who from operator_action where why = 'shared'")), r"arn:.* \(shared key\)")

        with self.shared("--read-only") as page:
            self.assertEqual((page.locator("#destination-news").count(), page.locator("button").count()), (1, 0))

    def test_profile_with_sso_reads_the_stack(self):
        home, reader = self.folder(), self.site.person("single-sign-on", "ReadPolicyArn")
        (home / ".aws/sso/cache").mkdir(parents=True)
        token = {"accessToken": "the-token", "expiresAt": "2100-01-01T00:00:00Z"}
        (home / f".aws/sso/cache/{hashlib.sha1(b'work').hexdigest()}.json").write_text(json.dumps(token))
        (home / ".aws/config").write_text(
            "[profile on-call]\nsso_session = work\nsso_account_id = 000000000000\nsso_role_name = Reader\n"
            "[sso-session work]\nsso_region = us-east-1\nsso_start_url = http://127.0.0.1/start\n"
        )
        role = {
            "accessKeyId": reader.pop("AWS_ACCESS_KEY_ID"),
            "secretAccessKey": reader.pop("AWS_SECRET_ACCESS_KEY"),
            "expiration": 4_102_444_800_000,
        }
        with listening({"roleCredentials": role}) as (portal, requests):
            profile = {"HOME": str(home), "AWS_CONFIG_FILE": str(home / ".aws/config"), "AWS_PROFILE": "on-call"}
            code, output = self.site.run(reader | profile | {"AWS_ENDPOINT_URL_SSO": portal}, "audit")

        self.assertEqual(code, 0, output)
        self.assertEqual(requests[0]["x-amz-sso_bearer_token"], "the-token")

    def test_terminal_gets_tables_of_its_width_unless_json_is_asked_for(self):
        self.site.invoke("relay")

        def shown(*arguments):
            screen, terminal = pty.openpty()
            subprocess.run(["stty", "rows", "24", "cols", "50"], stdin=terminal, check=True)
            command = [cargo_build.program("tailcar"), "--stack=tailcar", *arguments]
            subprocess.call(command, env=self.site.now["aws"], stdout=terminal, timeout=60)
            os.close(terminal)
            with open(screen, "rb") as output:
                return output.read1().decode()

        self.assertEqual(shown("resume", "news", "--why", "a test").strip(), "news was not paused")
        self.assertEqual(json.loads(shown("resume", "news", "--why", "a test", "--json"))["result"], {"not_paused": ["news"]})
        self.assertRegex(shown("status"), r"destination +news")
