"""The service in example_imports: its own tests, and its jobs in a worker."""

import os
import subprocess
import sys
from pathlib import Path

EXAMPLE = Path(__file__).parents[1] / "example_imports"
CUSTOMER = """
import web
web.start_import("acme", "march", b"Title,3\\n" * 1050)
web.start_export("acme", "march")
print(web.show_import("acme", "march", 60), web.show_export("acme", "march", 60))
"""


def run(url, *arguments):
    variables = os.environ | {"DATABASE_URL": url, "PYTHONDONTWRITEBYTECODE": "1"}
    ended = subprocess.run([sys.executable, *arguments], cwd=EXAMPLE, env=variables, capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stdout + ended.stderr
    return ended.stdout


def test_its_own_tests_pass(empty_url):
    assert "9 passed" in run(empty_url, "-m", "pytest", "-p", "tailcar.testing", "-p", "no:cacheprovider")


def test_import_and_export_run_in_a_worker(outbox, start):
    outbox.db.execute((EXAMPLE / "schema.sql").read_text())
    start("tailcar", "worker", "jobs", "--processes=2", cwd=EXAMPLE)

    said = run(outbox.url, "-c", CUSTOMER)

    assert "Totals(written=11, refused=0, cancelled=0)" in said and ".pdf" in said
    assert outbox.value("select count(*) from document") == 1050
