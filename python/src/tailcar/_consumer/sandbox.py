"""What a consumer keeps from one Lambda invocation to the next: its concurrency and its threads.

After a crash, Lambda starts a new process in the same sandbox, and keeps the files in `/tmp`. So a file tells the very next
invocation of the crash, whereas the database learns of it only when the jobs' leases end. No guarantee depends on that file.
"""

import json
import logging
import os
import re
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path

from .batch_rule import Ceiling, Concurrency, Invocation

log = logging.getLogger("tailcar")


class Sandbox:
    def __init__(self, maximum: int) -> None:
        self.concurrency = Concurrency(maximum, maximum)
        self.threads = ThreadPoolExecutor(maximum, "tailcar")
        self.was_slow = True
        """Whether the last batch took so long that the next should be sorted.

        The first batch is sorted too. If the schema is older than this library, that fails before any job has been claimed.
        """
        self._file: Path | None = None
        if maximum > 1 and (address := os.environ.get("AWS_LAMBDA_RUNTIME_API")):
            # An emulator's sandboxes share one folder, but each has its own address for the runtime API.
            self._file = Path(os.environ.get("TMPDIR", "/tmp"), f"tailcar-{re.sub('[:/]', '-', address)}.json")
            with suppress(OSError, ValueError, TypeError, KeyError):
                fields = json.loads(self._file.read_text())
                saved = Concurrency(**fields | {name: Ceiling(**fields[name]) for name in ("crashed", "crowded") if fields[name]})
                saved.restart(maximum, time.time())
                self.concurrency = saved
                self._log_change(maximum)

    def set_running(self, jobs: int) -> None:
        self.concurrency.running = jobs
        self._save()

    def adjust(self, ended: Invocation) -> None:
        before = self.concurrency.limit
        self.concurrency.adjust(ended, time.time())
        self._log_change(before)
        self._save()

    def _log_change(self, before: int) -> None:
        if (limit := self.concurrency.limit) != before:
            log.info("the consumer now runs at most %s jobs concurrently", limit, extra={"concurrency": limit})

    def _save(self) -> None:
        if self._file:
            with suppress(OSError):
                self._file.write_text(json.dumps(asdict(self.concurrency)))
