"""The release's examples and the programs of its tutorial and README, unchanged, on today's crates."""

import pytest

from e2e.support.release import FIRST, WITH_PIPELINE, WITH_WORKERS

from . import shop
from .examples import on_todays_crates


class TestExamples:
    def test_released_examples_build_and_pass_their_tests(self, release, servers):
        # With an integration test Cargo also builds the functions of its package.
        names = ["documents", "orders", "released_types", *(["greetings"] if release == FIRST else [])]
        on_todays_crates(release).cargo("test", *(f"--test={name}" for name in names), **servers.variables)

    @pytest.mark.releases(*WITH_PIPELINE)
    def test_programs_of_the_released_readme_and_tutorial_run_their_jobs(self, release, servers):
        shop.run(on_todays_crates(release), servers)

    @pytest.mark.slow
    @pytest.mark.every_release
    @pytest.mark.releases(WITH_WORKERS[0])  # the other READMEs have no worker
    def test_worker_of_the_released_readme_needs_only_the_feature_that_it_names(self, release):
        shop.check_without_aws(release.source())
