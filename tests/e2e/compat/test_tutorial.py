"""What a release taught its users, beyond the tests of its examples."""

import pytest

from e2e.support.release import FIRST
from tools.stack import walk

from . import shop
from .examples import example_targets, on_todays_crates


@pytest.mark.slow
class TestTutorial:
    @pytest.mark.releases(FIRST)
    def test_every_command_of_the_released_page_prints_what_it_says(self, old):
        walk.walk(old.root / "docs/extending.md")

    @pytest.mark.every_release
    def test_every_released_program_and_test_compiles(self, release, servers):
        workspace = on_todays_crates(release)
        servers.rows(shop.FILES["migrations/0001_shop.sql"])
        workspace.cargo("check", "--workspace", *example_targets(workspace), **servers.variables)
