"""The release's examples and the programs of its tutorial and README, unchanged, on today's crates."""

import pytest

from e2e.support.release import FIRST, RELEASES

from . import shop
from .examples import on_todays_crates


class TestExamples:
    def test_released_examples_build_and_pass_their_tests(self, release, servers):
        # With an integration test Cargo also builds the functions of its package.
        names = ["documents", "orders", "released_types", *(["greetings"] if release == FIRST else [])]
        on_todays_crates(release).cargo("test", *(f"--test={name}" for name in names), **servers.variables)

    @pytest.mark.releases(*RELEASES[1:])
    def test_programs_of_the_released_readme_and_tutorial_run_their_jobs(self, release, servers):
        shop.run(on_todays_crates(release), servers)
