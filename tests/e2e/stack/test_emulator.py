"""The emulator keeps its secrets from other users of this machine, and obeys only whoever has its key."""

import tempfile
import unittest
import urllib.error
import urllib.request
from pathlib import Path

from tools.stack import aws, emulator

COMMANDS = ("reset", "config", "sqs/messages", "lambda-code/relay")


class Secrecy(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = Path(folder.name) / "emulator"
        self.folder.mkdir(mode=0o755)  # as earlier releases left it
        self.server = emulator.start(folder.name)
        self.addCleanup(emulator.stop, self.server)
        self.now = {"aws": emulator.client_environment(self.server)}

    def test_nobody_else_can_read_what_it_saves(self):
        aws.keep_secret(self.now, "tailcar", {"password": "secret"})
        emulator.stop(self.server)
        self.assertEqual(self.folder.stat().st_mode & 0o777, 0o700)
        saved = list((self.folder / f"port-{self.server['port']}").rglob("*.json"))
        self.assertTrue(saved)
        self.assertEqual([file for file in saved if file.stat().st_mode & 0o077], [])

    def test_commands_that_ask_for_no_key_are_refused(self):
        aws.keep_secret(self.now, "tailcar", {})
        for command in COMMANDS:
            for method in ("GET", "POST"):
                with self.subTest(f"{method} {command}"), self.assertRaises(urllib.error.HTTPError) as refused:
                    address = f"http://127.0.0.1:{self.server['port']}/_ministack/{command}"
                    urllib.request.urlopen(urllib.request.Request(address, method=method), timeout=5)
                refused.exception.close()
                self.assertEqual(refused.exception.code, 403)
        self.assertEqual(len(aws.client(self.now, "secretsmanager").list_secrets()["SecretList"]), 1)
