"""Today's README and tutorial, with the workspace's lock file. `adoption/` follows them in a service that has its own."""

from e2e.compat import examples, shop
from tools.stack.paths import PROJECT


def test_programs_of_the_readme_and_the_tutorial_run_their_jobs(servers):
    folder = examples.copy_examples(PROJECT, "today")
    shop.write(PROJECT, folder / "shop")
    shop.run(examples.workspace_around(folder), servers)

    assert servers.rows("select user_id from voucher") == [[17]]
