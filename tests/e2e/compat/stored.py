"""What each release's own binaries have left, with work in every state. These files are committed, and never change.

| | |
|---|---|
| `databases/` | a dump for each release and program, with the server's roles. Its outbox has the body of each queued message |
| `messages/` | the messages that were in the queues, with their attributes |
| `objects.json` | the market's S3 objects by their SHA-256, which is how a dump's table `artifact` names their content |
| `templates/` | the market's template, and those that `tailcar init` wrote |

`test_record.py` writes them. The releases before 0.1.6 have only dumps.
"""

import gzip
import json
import re
from pathlib import Path
from typing import Any

from e2e.support.release import RELEASES, Release
from tools.stack import sql
from tools.stack.servers import DATABASE

FOLDER = Path(__file__).parent
WRITERS = {"market": RELEASES, "ledger": RELEASES[1:], "bank": RELEASES[2:], "imports": RELEASES[8:]}
"""The releases that could run each program."""


def restore(release: Release, program: str, server: dict[str, Any], owner: str = "postgres") -> None:
    dump = gzip.decompress((FOLDER / f"databases/{release.commit}-{program}.sql.gz").read_bytes()).decode()
    if int(sql.execute(server, "show server_version_num")[0][0]) < 150000:
        dump = dump.replace(" WITH (security_invoker='true')", "")  # The release would not have used this option there.
    sql.execute(server, re.sub(r"(?m) OWNER TO postgres;$", f" OWNER TO {owner};", dump), DATABASE)


def messages(release: Release, program: str) -> dict[str, list[dict[str, Any]]]:
    file = FOLDER / f"messages/{release.commit}-{program}.json"
    return dict(json.loads(file.read_text())) if file.exists() else {}


def objects() -> dict[str, str]:
    return dict(json.loads((FOLDER / "objects.json").read_text()))


def template(release: Release, kind: str) -> str:
    return gzip.decompress((FOLDER / f"templates/{release.commit}-{kind}.yaml.gz").read_bytes()).decode()
