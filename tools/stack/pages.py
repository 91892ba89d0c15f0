"""Serves the pages of a running stack in the background, as `tailcar open` does for a person."""

import re

from . import process
from .cargo_build import program
from .sam import STACK


def serve(now, folder):
    """Returns the server and its address, which contains a key."""
    (folder / "pages").mkdir(exist_ok=True)
    port, log = process.free_port(folder / "pages"), folder / "pages/pages.log"
    log.write_text("")
    command = [program("tailcar"), "open", "--stack", STACK, "--port", str(port)]

    def addresses():
        return re.findall(r"^(http://\S+)\n", log.read_text(), flags=re.MULTILINE)

    server = process.serve("pages", folder / "pages", port, addresses, command, env={**now["aws"], "PATH": ""})
    return server, addresses()[0]
