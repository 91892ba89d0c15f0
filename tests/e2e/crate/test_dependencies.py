"""Each package declares only dependencies that it uses."""

import re
import unittest

from tools.stack.paths import PROJECT

try:
    import tomllib
except ModuleNotFoundError:  # before Python 3.11
    import tomli as tomllib


class Dependencies(unittest.TestCase):
    def test_every_dependency_is_used(self):
        for pattern in tomllib.loads((PROJECT / "Cargo.toml").read_text())["workspace"]["members"]:
            for manifest in PROJECT.glob(f"{pattern}/Cargo.toml"):
                source = "".join(file.read_text() for file in manifest.parent.rglob("*.rs"))
                declared = tomllib.loads(manifest.read_text())
                for name in [*declared.get("dependencies", {}), *declared.get("dev-dependencies", {})]:
                    used = re.search(rf"\b{name.replace('-', '_')}(::| as _;)", source)
                    self.assertTrue(used, f"{manifest.relative_to(PROJECT)} declares {name}, which is not used")
