"""What a release taught its users, beyond the tests of its examples."""

import pytest

from e2e.support.release import FIRST
from tools.stack import walk

from .examples import on_todays_crates


@pytest.mark.slow
class TestTutorial:
    @pytest.mark.releases(FIRST)
    def test_every_command_of_the_released_page_prints_what_it_says(self, old):
        walk.walk(old.root / "docs/extending.md")

    def test_released_workflow_consumer_compiles(self, release):
        program = "documents-consumer" if release == FIRST else "documents-pipeline"
        on_todays_crates(release).cargo("check", "--workspace", f"--bin={program}")
