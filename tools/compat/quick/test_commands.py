"""The commands, flags and make targets of the release are still there."""

import re
import subprocess
import sys
import unittest

from tools.compat.workspace import RELEASE, TODAY


def usage(program, *command):
    """Each subcommand and flag that a program's help lists, and whether the flag takes a value."""
    text = subprocess.check_output([program, *command, "--help"], text=True)
    for flag, value in re.findall(r"(?m)^ +(?:-\w, )?(--[\w-]+)( <)?", text):
        yield " ".join([*command, flag]) + (" VALUE" if value else "")
    for name in re.findall(r"(?m)^  (?!help )(\w[\w-]*)", text.partition("Commands:")[2]):
        yield from usage(program, *command, name)


class Commands(unittest.TestCase):
    def test_programs_keep_their_subcommands_and_flags(self):
        programs = ("tailcar", "demo")
        for workspace in (RELEASE, TODAY):
            workspace.build(*programs)
        self.assert_kept(lambda workspace: (f"{name} {each}" for name in programs for each in usage(workspace.program(name))))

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
        released = set(offered(RELEASE))
        self.assertTrue(released)
        self.assertEqual(released - set(offered(TODAY)), set(), "no longer offered")
