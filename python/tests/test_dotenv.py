"""`sam build` ends by calling `tailcar bundle`, which fails it if a consumer's folder has a file with secrets."""

import subprocess
from pathlib import Path

import pytest

HARMLESS = [".env.example", "env.py", ".environment", "library/.env"]


@pytest.mark.parametrize("secrets", [".env.production", "config/prod.env", ".env-local", ".envrc", None])
def test_build_with_a_dotenv_file_fails_and_one_with_an_example_or_a_librarys_file_does_not(tmp_path, secrets):
    consumer = tmp_path / "WorkConsumerFunction"
    for name in filter(None, ["tailcar/function.py", "library-1.dist-info/RECORD", *HARMLESS, secrets]):
        (consumer / name).parent.mkdir(parents=True, exist_ok=True)
        (consumer / name).write_text("library/.env,,\n")

    command = ["tailcar", "bundle", "app", tmp_path / "OperatorFunction"]
    ended = subprocess.run(command, cwd=Path(__file__).parent, capture_output=True, text=True, check=False)

    if secrets:
        assert ended.returncode != 0 and f"the build contains {secrets}, whose secrets" in ended.stderr
    else:
        # A debug build may need a newer C library than Lambda has, which is noticed after this check.
        assert ended.returncode == 0 or "would not run in Lambda" in ended.stderr
