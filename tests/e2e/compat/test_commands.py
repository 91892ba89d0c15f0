"""The commands, flags, make targets and cargo features of the release are still there."""

import json
import re
import subprocess
import sys

from tools.compat.suite import ReleaseTest
from tools.compat.workspace import TODAY


def usage(program, *command):
    """Each subcommand and flag that a program's help lists, and whether the flag takes a value."""
    text = subprocess.check_output([program, *command, "--help"], text=True)
    for flag, value in re.findall(r"(?m)^ +(?:-\w, )?(--[\w-]+)( <)?", text):
        yield " ".join([*command, flag]) + (" VALUE" if value else "")
    for name in re.findall(r"(?m)^  (?!help )(\w[\w-]*)", text.partition("Commands:")[2]):
        yield from usage(program, *command, name)


class Commands(ReleaseTest):
    def test_programs_keep_their_subcommands_and_flags(self):
        programs = ("tailcar", "demo")
        for workspace in (self.old, TODAY):
            workspace.build(*programs)
        self.assert_kept(lambda workspace: (f"{name} {each}" for name in programs for each in usage(workspace.program(name))))

    def test_command_tells_its_version_from_the_release_s(self):
        def version(workspace):
            manifest = (workspace.root / "Cargo.toml").read_text()
            return tuple(map(int, re.search(r'(?m)^version = "(\d+)\.(\d+)\.(\d+)', manifest).groups()))

        TODAY.build("tailcar")
        printed = subprocess.check_output([TODAY.program("tailcar"), "--version"], text=True)
        self.assertEqual(printed.split()[-1], "{}.{}.{}".format(*version(TODAY)))
        self.assertGreater(version(TODAY), version(self.old))

    def test_crate_keeps_its_features_and_the_workspace_its_functions(self):
        def offered(workspace):
            command = ["cargo", "metadata", "--format-version=1", "--no-deps", "--offline"]
            packages = {each["name"]: each for each in json.loads(subprocess.check_output(command, cwd=workspace.root))["packages"]}
            return [*packages["tailcar"]["features"], *(f"--bin {each['name']}" for each in packages["functions"]["targets"])]

        self.assert_kept(offered)

    def test_makefile_keeps_its_targets_and_their_variables(self):
        def targets(workspace):
            for target, description in re.findall(r"(?m)^([\w-]+):.*## (.*)", (workspace.root / "Makefile").read_text()):
                yield from (f"make {target} {variable}" for variable in ["", *re.findall(r"[A-Z_]+=", description)])

        self.assert_kept(targets)

    def test_local_stack_keeps_its_commands(self):
        def commands(workspace):
            text = subprocess.check_output([sys.executable, "-Em", "tools.stack", "help"], cwd=workspace.root, text=True)
            return re.findall(r"(?m)^  ([a-z-]+)", text)

        self.assert_kept(commands)

    def assert_kept(self, offered):
        released = set(offered(self.old))
        self.assertTrue(released)
        self.assertEqual(released - set(offered(TODAY)), set(), "no longer offered")
