"""`schema/` shows what a new migration makes, or says that it cannot."""

import shutil
import tempfile
import unittest
from pathlib import Path
from unittest.mock import patch

from tools.stack import migrations, prepare, schema, schema_layout, servers
from tools.stack.paths import MIGRATIONS
from tools.stack.say import Failed


class Schema(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        started = servers.temporary(["postgres"])
        cls.server = started.__enter__()[0]["postgres"]
        cls.addClassCleanup(started.__exit__, None, None, None)

    def after(self, migration):
        with tempfile.TemporaryDirectory() as name:
            folder = shutil.copytree(MIGRATIONS, Path(name, "migrations"))
            (folder / "0499_new.sql").write_text(migration)
            with (
                patch.object(migrations, "MIGRATIONS", folder),
                patch.object(schema, "MIGRATIONS", folder),
                prepare._migrated(self.server) as database,
            ):
                return schema.describe(self.server, database)

    def test_view_has_its_last_body_and_comments_stay_above_their_columns(self):
        files = self.after(
            "alter table lane alter retry_at type timestamp;\ncreate view one as select 1 as n;\n"
            "create or replace view one as select 2 as n; -- why\nselect 1"
        )
        self.assertTrue(files[Path("outbox/views/one.sql")].endswith("\nselect 2 as n;\n"))
        self.assertIn("has recovered.\n    retry_at timestamp without time zone,", files[Path("outbox/tables/lane.sql")])
        self.assertRaisesRegex(Failed, "run `make prepare`", schema.check, files)

    def test_long_line_is_never_broken_in_a_string_or_a_comment(self):
        words = "one, and two " * 12
        self.assertEqual(schema_layout.break_lines(f"select 1, '{words}'"), f"select 1,\n    '{words}'")
        self.assertEqual(schema_layout.break_lines(f"-- {words}"), f"-- {words}")

    def test_object_of_another_kind_is_not_left_out_in_silence(self):
        for name, migration in [("sequence s", "create sequence s"), ("type t", "create type t as enum ('a')")]:
            self.assertRaisesRegex(Failed, f"cannot show {name} yet", self.after, migration)
