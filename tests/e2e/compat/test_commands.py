"""Each name that the last release's reference documents is still offered, unless the changelog names it."""

import re
import subprocess

from e2e.support.release import BREAKS, CHANGELOG, LAST
from tools.stack.paths import PROJECT

from .workspace import TODAY


def help_texts(*command):
    text = subprocess.check_output([TODAY.program("tailcar"), *command, "--help"], text=True)
    yield " ".join(command), text
    for name in re.findall(r"(?m)^  (?!help )(\w[\w-]*)", text.partition("Commands:")[2]):
        yield from help_texts(*command, name)


def reference(root):
    return "".join(page.read_text() for page in [root / "docs/reference.md", *sorted((root / "docs/reference").glob("*.md"))])


def test_documented_commands_take_their_documented_flags():
    TODAY.build("tailcar")
    helps, page = dict(help_texts()), (LAST.source() / "docs/reference/command.md").read_text()
    commands, flags = set(re.findall(r"(?m)^\| `tailcar ([a-z-]+)", page)), set(re.findall(r"`(--[a-z-]+)", page))

    assert len(commands) > 10 and len(flags) > 10
    assert {name for name in commands - helps.keys() if f"tailcar {name}" not in CHANGELOG} == set()
    # The page also has the flags that only `manage.py tailcar` takes.
    django = (PROJECT / "python/src/tailcar/_django/command.py").read_text()
    assert flags - set(re.findall(r"--[a-z-]+", "".join([*helps.values(), django, CHANGELOG]))) == set()


def test_documented_variables_parameters_routes_fields_and_metrics_are_still_documented():
    """The tests in `manual` and `template` compare today's reference with the code."""
    first_cells = re.findall(r"(?m)^\| (.*?) \|", reference(LAST.source()))
    names, known = set(re.findall("`(.*?)`", " ".join(first_cells))), reference(PROJECT) + CHANGELOG

    assert len(names) > 200
    assert {name for name in names if name not in known} == set()


def test_each_patch_of_a_released_program_quotes_its_step_in_the_changelog():
    for patch in BREAKS:
        step = patch.read_text().partition("diff --git")[0].split()
        assert step and " ".join(step) in " ".join(CHANGELOG.split()), patch.name


def test_command_tells_its_version_from_the_release_s():
    def version(root):
        return tuple(map(int, re.search(r'(?m)^version = "(\d+)\.(\d+)\.(\d+)', (root / "Cargo.toml").read_text()).groups()))

    TODAY.build("tailcar")
    printed = subprocess.check_output([TODAY.program("tailcar"), "--version"], text=True)
    assert printed.split()[-1] == "{}.{}.{}".format(*version(PROJECT))
    assert version(PROJECT) > version(LAST.source())
