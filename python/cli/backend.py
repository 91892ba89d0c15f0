"""Builds the wheel with maturin, so that on any system it holds a program that runs in Lambda.

With the setting `profile=dev` it packs the debug build for this machine, which is enough for an emulator.
"""

import platform
import shutil
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path

LAMBDA_TARGET = "x86_64-unknown-linux-gnu"
# zig links against this old C library, whichever the machine has.
PORTABLE = ["--zig", "--compatibility=manylinux_2_28"]
# maturin adds a folder of this name to the wheel, and its scripts are installed beside the command.
DATA = Path("tailcar_cli.data")


def build_wheel(wheel_directory: str, config_settings: dict[str, str] | None = None, metadata_directory: str | None = None) -> str:
    try:
        if (config_settings or {}).get("profile") == "dev":
            return _maturin(wheel_directory, "--profile=dev", "--compatibility=linux", "--auditwheel=skip").name
        if (sys.platform, platform.machine()) != ("linux", "x86_64"):
            _add_program_for_lambda()
        return _maturin(wheel_directory, "--release", *(PORTABLE if sys.platform == "linux" else [])).name
    finally:
        shutil.rmtree(DATA, ignore_errors=True)


def _add_program_for_lambda() -> None:
    if shutil.which("rustup"):
        subprocess.check_call(["rustup", "target", "add", LAMBDA_TARGET])
    options = ["--release", f"--target={LAMBDA_TARGET}", *PORTABLE]
    with tempfile.TemporaryDirectory() as folder, zipfile.ZipFile(_maturin(folder, *options)) as wheel:
        [name] = (name for name in wheel.namelist() if name.endswith("/scripts/tailcar"))
        built = wheel.read(name)
    program = DATA / "scripts/tailcar-bootstrap"
    program.parent.mkdir(parents=True)
    program.write_bytes(built)
    program.chmod(0o755)


def _maturin(folder: str, *options: str) -> Path:
    with tempfile.TemporaryDirectory() as out:
        subprocess.check_call(["maturin", "build", "--locked", f"--out={out}", *options])
        [wheel] = Path(out).glob("*.whl")
        return Path(shutil.copy(wheel, folder))
