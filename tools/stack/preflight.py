"""Checks that this machine has what the stack cannot install, and lists everything that is missing."""

import os
import re
import shutil
import subprocess
import sys
from importlib.util import find_spec

from .paths import HOME
from .say import Failed


def check():
    python = sys.version_info >= (3, 10) and find_spec("ensurepip")
    compiler = any(map(shutil.which, ("cc", "gcc", "clang")))
    folder = not HOME.exists() or os.access(HOME, os.W_OK)
    wanted = {
        "cargo 1.100 or newer (https://rustup.rs, or rustup update stable)": _cargo() >= (1, 100),
        "Python 3.10 or newer with the venv module (Debian: apt-get install python3-venv)": python,
        "make (Debian: apt-get install make)": shutil.which("make"),
        "a C compiler, for Rust's linker (Debian: apt-get install gcc libc6-dev)": compiler,
        f"write access to {HOME}, which another user created; that user can remove it": folder,
    }
    if not all(wanted.values()):
        raise Failed("\n  - ".join(["this machine lacks:", *(text for text, there in wanted.items() if not there)]))


def _cargo():
    if not shutil.which("cargo"):
        return (0, 0)
    shown = subprocess.run(["cargo", "--version"], capture_output=True, text=True, check=False).stdout
    return tuple(map(int, re.findall(r"\d+", shown)[:3]))
