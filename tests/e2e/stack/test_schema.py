"""`schema/` shows what a new migration makes, or says that it cannot."""

import shutil
import tempfile
import unittest
from pathlib import Path
from unittest.mock import patch

from tools.stack import migrations, prepare, schema, schema_layout, servers
from tools.stack.paths import MIGRATIONS
from tools.stack.say import Failed

ADD_ONE = "create function add(a integer) returns integer\n    language sql\n    return a + 1;\n"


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
                patch.dict(schema_layout.FOLDERS, sums="add"),
                prepare._migrated(self.server) as databases,
            ):
                return schema.describe(self.server, **databases)

    def test_function_has_its_last_body_and_a_column_its_whole_comment(self):
        files = self.after(
            f"comment on column lane.last_error is 'One.\nTwo.';\n{ADD_ONE}"
            "create or replace function add(a integer) returns integer language sql return a + 2; -- why\nselect 1"
        )
        self.assertTrue(files[Path("outbox/functions/sums/add.sql")].endswith("\n    return a + 2;\n"))
        self.assertIn("    -- One. Two.\n    last_error text,", files[Path("outbox/tables/lane.sql")])
        self.assertRaisesRegex(Failed, "run `make prepare`", schema.check, files)

    def test_body_that_could_be_taken_for_another_is_refused(self):
        overload = "create function add(a bigint) returns bigint\n    language sql\n    return a + 2;\n"
        self.assertRaisesRegex(Failed, "cannot read the body of add", self.after, ADD_ONE + overload)

    def test_function_without_a_folder_is_refused(self):
        self.assertRaisesRegex(Failed, "no folder for plus", self.after, ADD_ONE.replace("add", "plus"))

    def test_long_signature_has_one_argument_on_each_line(self):
        arguments = [f"a{number} text[] DEFAULT ARRAY['x, y', 'z']" for number in range(4)]
        broken = schema_layout.break_lines(f"CREATE FUNCTION f({', '.join(arguments)})")
        self.assertEqual(broken, "CREATE FUNCTION f(\n    " + ",\n    ".join(arguments) + "\n)")

    def test_long_line_is_never_broken_in_a_string_or_a_comment(self):
        words = "one, and two " * 12
        self.assertEqual(schema_layout.break_lines(f"select 1, '{words}'"), f"select 1,\n    '{words}'")
        self.assertEqual(schema_layout.break_lines(f"-- {words}"), f"-- {words}")

    def test_object_of_another_kind_is_not_left_out_in_silence(self):
        for name, migration in [("sequence s", "create sequence s"), ("type t", "create type t as enum ('a')")]:
            self.assertRaisesRegex(Failed, f"cannot show {name} yet", self.after, migration)
