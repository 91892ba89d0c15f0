"""What a release taught its users, beyond the tests of its examples."""

from tools.compat.examples import on_todays_crates
from tools.compat.suite import ReleaseTest, only
from tools.stack import walk
from tools.stack.rehearsal.release import FIRST


class Tutorial(ReleaseTest):
    @only(FIRST)
    def test_every_command_of_the_released_page_prints_what_it_says(self):
        walk.walk(self.old.root / "docs/extending.md")

    def test_released_workflow_consumer_compiles(self):
        program = "documents-consumer" if self.release == FIRST else "documents-pipeline"
        on_todays_crates(self.release).cargo("check", "--workspace", f"--bin={program}")
