"""No migration changes once a database may have applied it."""

import shutil
import tempfile
import unittest
from pathlib import Path

from tools.compat import checksums
from tools.compat.suite import ReleaseTest
from tools.stack.paths import MIGRATIONS
from tools.stack.say import Failed


class Released(ReleaseTest):
    def test_released_migrations_have_not_changed_by_a_byte(self):
        changed = checksums.computed(self.old.root / "migrations").items() - checksums.computed(MIGRATIONS).items()
        self.assertFalse([name for name, _ in changed], "edited or removed since the release")


class Migrations(unittest.TestCase):
    def test_every_migration_has_its_listed_checksum(self):
        self.assertFalse(checksums.problems(MIGRATIONS))


class Checksums(unittest.TestCase):
    def setUp(self):
        self.folder = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.folder)
        self.list, self.migration = self.folder / checksums.LIST, self.folder / "0003_new.sql"
        self.list.touch()
        self.migration.write_text("select 1")

    def test_new_migration_fails_until_it_is_listed(self):
        self.assertIn("make prepare", *checksums.problems(self.folder))
        checksums.add_new(self.folder)
        self.assertEqual(checksums.problems(self.folder), [])

    def test_listing_again_excuses_neither_an_edit_nor_a_removal(self):
        checksums.add_new(self.folder)
        for change in (lambda: self.migration.write_text("select 2"), self.migration.unlink):
            change()
            checksums.add_new(self.folder)
            self.assertIn("0003_new.sql was edited or removed", *checksums.problems(self.folder))

    def test_badly_merged_list_is_refused_and_left_alone(self):
        line = f"{'0' * 64}  0003_new.sql\n"
        for text in (line + "=======\n", line + line):
            self.list.write_text(text)
            self.assertRaisesRegex(Failed, "SHA256SUMS:2", checksums.add_new, self.folder)
            self.assertEqual(self.list.read_text(), text)
