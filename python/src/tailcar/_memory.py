"""Measures this process's memory, which the worker compares with `--max-megabytes`. That is slow after a fork."""

import re
import resource
import sys
from pathlib import Path

SHARED_KILOBYTES = re.compile(rb"^Shared_(?:Clean|Dirty): +(\d+)", re.MULTILINE)


def peak_megabytes() -> int:
    # macOS reports `ru_maxrss` in bytes, and Linux in kilobytes.
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss >> (20 if sys.platform == "darwin" else 10)


def unshared_peak_megabytes() -> int:
    """Returns the peak memory without the pages that are shared with other processes, as they are after a fork."""
    summary = Path("/proc/self/smaps_rollup")
    mappings = (summary if summary.exists() else summary.with_name("smaps")).read_bytes()
    return max(peak_megabytes() - (sum(map(int, SHARED_KILOBYTES.findall(mappings))) >> 10), 0)
