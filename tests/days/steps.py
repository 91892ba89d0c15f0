"""The pipeline of `jobs.py` with the manual's import in steps, as it stands on its page. `steps.rs` has the same stand-ins."""

import os
import re
import time
from dataclasses import dataclass
from pathlib import Path

import tailcar
from jobs import pipeline

PAGE = Path(__file__).parents[2] / "docs/jobs/long.md"


@dataclass
class File:
    name: str
    rows: int


def read_page(_, offset):
    os.write(1, f"READS {os.getpid()}\n".encode())
    if offset > 0 and os.path.exists(os.environ["OUTAGE_FILE"]):
        raise tailcar.Permanent("REFUSED")
    time.sleep(0.3)
    end = min(int(os.environ["IMPORT_ROWS"]), offset + int(os.environ["PAGE_ROWS"]))
    return [f"{row}@example.com" for row in range(offset, end)]


if "WITHOUT_STEPS" in os.environ:
    # The release before the import had steps. It must not take a job that has a checkpoint for a new one.
    pipeline.external(tailcar.JobType("contacts", File, destination="work"))(lambda _: None)
else:
    [source] = [code for code in re.findall(r"(?ms)^```python\n(.*?)^```$", PAGE.read_text()) if "def import_contacts" in code]
    exec(source.replace("File, ", 'File, destination="work", '))
