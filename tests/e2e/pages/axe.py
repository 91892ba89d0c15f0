"""Finds accessibility faults in an open page with axe-core, which npm fetches once."""

import base64
import hashlib
import shutil
import tarfile
from functools import cache

from playwright.sync_api import Page

from tools.stack.paths import HOME
from tools.stack.say import Failed, run_logged

VERSION = "4.14.2"
SHA512 = "POyDiMUcBlYvKLxbdT37keTrHmXPypL5mdSbI3teL1D0hVD4WyRkz/qSZ8xgS+xnHf10W2cd1Ss6VzMWX7cVWA=="


def violations(page: Page) -> list[str]:
    """The serious and critical faults, each with its element."""
    if not page.evaluate("'axe' in window"):
        page.evaluate(_source())  # the page's policy would refuse a script element
    found = page.evaluate("axe.run({ resultTypes: ['violations'] }).then(results => results.violations)")
    serious = [rule for rule in found if rule["impact"] in ("serious", "critical")]
    return [f"{rule['id']}: {node['html']}: {node['failureSummary']}" for rule in serious for node in rule["nodes"]]


@cache
def _source() -> str:
    package = HOME / f"axe-core-{VERSION}.tgz"
    if not package.exists():
        if not shutil.which("npm"):
            raise Failed("npm is missing: install Node.js 26")
        run_logged(["npm", "pack", f"axe-core@{VERSION}"], HOME / "logs/axe.log", cwd=HOME)
    if hashlib.sha512(package.read_bytes()).digest() != base64.b64decode(SHA512):
        raise Failed(f"{package} does not have the pinned checksum; delete it and try again")
    with tarfile.open(package) as archive:
        script = archive.extractfile("package/axe.min.js")
        assert script is not None
        return script.read().decode()
