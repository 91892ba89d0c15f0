"""The last release's examples, and the Rust in its manual, on today's crates."""

import pytest

from e2e.manual import test_fragments
from e2e.support.release import LAST

from . import shop
from .examples import example_targets, on_todays_crates


def test_released_examples_build_and_pass_their_tests(servers):
    # With an integration test Cargo also builds the functions of its package.
    on_todays_crates().cargo("test", "--test=documents", "--test=orders", **servers.variables)


def test_programs_of_the_released_readme_and_tutorial_run_their_jobs(servers):
    shop.run(on_todays_crates(), servers)


@pytest.mark.slow
def test_every_released_program_and_test_compiles(servers):
    workspace = on_todays_crates()
    servers.rows(shop.FILES["migrations/0001_shop.sql"])
    workspace.cargo("check", "--workspace", *example_targets(workspace), **servers.variables)


@pytest.mark.slow
def test_every_fragment_of_the_released_manual_compiles():
    test_fragments.check(LAST.source())
