"""Which changes may outdate the result of a target of `make test-all`.

A file counts for every target unless it is listed here, so that a new file or folder errs on the safe side.
"""

import os
import shutil
import subprocess
import tempfile
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

STORE = "test-shared-layout test-postgres database-pooler"
READERS = {
    # The pages that a target follows or quotes. Other Markdown counts for none.
    "README.md": "test-adoption",
    "docs/alarms.md": "compat",
    "docs/consumer.mjs": "database-pooler",
    "docs/database.md": "test-adoption",
    "docs/django.md": "test-python-adoption test-django-6",
    "docs/drivers.md": "test-adoption",
    "docs/enqueue-sql.md": "test-adoption",
    "docs/extending.md": "test-adoption",
    "docs/operating/restore.md": "test-postgres",
    "docs/operating/terraform.md": "test-python-adoption",
    "docs/python-tutorial.md": "test-python-adoption",
    "docs/workers.md": "test-adoption",
    "examples/orders/README.md": "test-extending",
    "python/example/README.md": "test-python-adoption",
    "tools/stack/rehearsal/README.md": "rehearse",
    "*.md": "",
    # Tests.
    "python/tests/*": "chaos database-pooler test-django-6",
    "shared/intraday/tests/*": "",
    "shared/tailcar/tests/*": STORE,
    "tests/chaos/*": "chaos",
    "tests/faults/*": "faults",
    "tests/e2e/adoption/*": "test-adoption",
    "tests/e2e/compat/workspace.py": "compat rehearse",
    "tests/e2e/compat/*": "compat",
    "tests/e2e/crate/*": "test-oldest-rust",
    "tests/e2e/database/*": "test-postgres database-pooler",
    "tests/e2e/deploy/*": "test-aws-tools",
    "tests/e2e/manual/*": "",
    "tests/e2e/model/*": "test-model",
    "tests/e2e/pages/*": "",
    "tests/e2e/python/*": "database-pooler",
    "tests/e2e/rehearsal/*": "rehearse",
    "tests/e2e/stack/*": "",
    "tests/e2e/template/test_*": "",
    "tests/e2e/wheels/*": "test-python-adoption",
    "tools/cli/tests/*": "",
    # Code that only some targets run.
    "python/*": "chaos compat database-pooler test-django-6 test-python-adoption",
    "shared/intraday/*": "chaos compat faults rehearse test-adoption test-aws-tools test-model test-oldest-rust watch-test",
    ".ci/*": "",
    ".github/*": "",
    "fuzz/*": "",
}
"""The targets for which a file counts. The first pattern that matches decides, and `*` also matches a slash."""

READ_THE_COMMIT = ("test-adoption", "test-python-adoption")
"""These install from a git URL, and so have not tested what was uncommitted."""


def reads(target: str, file: str) -> bool:
    return next((target in targets.split() for pattern, targets in READERS.items() if fnmatchcase(file, pattern)), True)


@dataclass(frozen=True)
class Snapshot:
    commit: str
    tree: str
    """The id of a git tree with the files as they were, committed or not."""

    @classmethod
    def take(cls) -> "Snapshot":
        with tempfile.TemporaryDirectory() as folder:
            # A copy of the index leaves alone what the user has staged.
            index = str(shutil.copy2(_git("rev-parse", "--git-path", "index"), Path(folder)))
            _git("add", "--all", GIT_INDEX_FILE=index)
            return cls(_git("rev-parse", "HEAD"), _git("write-tree", GIT_INDEX_FILE=index))

    def __str__(self) -> str:
        """The commit, with a plus if the files differed from it."""
        return self.commit[:8] + ("+" if _changes(self.commit, self.tree) else "")

    def changed_inputs(self, target: str, now: "Snapshot") -> list[str]:
        tested = [self.tree, self.commit] if target in READ_THE_COMMIT else [self.tree]
        return sorted({file for before in tested for file in _changes(before, now.tree) if reads(target, file)})


def _changes(before: str, after: str) -> list[str]:
    try:
        return _git("diff-tree", "-r", "-z", "--name-only", before, after).split("\0")[:-1]
    except subprocess.CalledProcessError:
        return ["files that git no longer has"]


def _git(*arguments: str, **variables: str) -> str:
    return subprocess.check_output(["git", *arguments], env=os.environ | variables, errors="replace").removesuffix("\n")
