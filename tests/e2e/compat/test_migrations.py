"""No migration changes once a database may have applied it."""

import pytest

from tools.stack import checksums
from tools.stack.paths import MIGRATIONS
from tools.stack.say import Failed


@pytest.mark.every_release
class TestReleased:
    def test_released_migrations_have_not_changed_by_a_byte(self, release):
        changed = checksums.computed(release.source() / "migrations").items() - checksums.computed(MIGRATIONS).items()
        assert not [name for name, _ in changed], "edited or removed since the release"


class TestMigrations:
    def test_every_migration_has_its_listed_checksum(self):
        assert not checksums.problems(MIGRATIONS)


class TestChecksums:
    @pytest.fixture(autouse=True)
    def new_migration(self, tmp_path):
        self.folder = tmp_path
        self.list, self.migration = self.folder / checksums.LIST, self.folder / "0003_new.sql"
        self.list.touch()
        self.migration.write_text("select 1")

    def test_new_migration_fails_until_it_is_listed(self):
        assert "make prepare" in checksums.problems(self.folder)[0]
        checksums.add_new(self.folder)
        assert checksums.problems(self.folder) == []

    def test_listing_again_excuses_neither_an_edit_nor_a_removal(self):
        checksums.add_new(self.folder)
        for change in (lambda: self.migration.write_text("select 2"), self.migration.unlink):
            change()
            checksums.add_new(self.folder)
            assert "0003_new.sql was edited or removed" in checksums.problems(self.folder)[0]

    def test_badly_merged_list_is_refused_and_left_alone(self):
        line = f"{'0' * 64}  0003_new.sql\n"
        for text in (line + "=======\n", line + line):
            self.list.write_text(text)
            with pytest.raises(Failed, match="SHA256SUMS:2"):
                checksums.add_new(self.folder)
            assert self.list.read_text() == text
