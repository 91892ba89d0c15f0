"""The Python and the SQL of docs/jobs/long.md. test_django_tasks.py runs its tasks."""

import runpy
from types import SimpleNamespace

import manual
import pytest

# What the page leaves to its reader.
SERVICE = """
import types, tailcar
from dataclasses import make_dataclass
from datetime import timedelta

pipeline, carrier = tailcar.Pipeline(), types.SimpleNamespace(ask=lambda id: 100 * id)
Order, Price = make_dataclass("Order", [("id", int)]), make_dataclass("Price", [("cents", int)])
File, Chunk = make_dataclass("File", [("name", str), ("rows", int)]), make_dataclass("Chunk", [("name", str), ("offset", int)])

def read_page(name, offset):
    return [f"{row}@example.com" for row in range(250)][offset : offset + 100]
"""


@pytest.fixture
def guide(tmp_path):
    blocks = [code for _, code in manual.blocks("jobs/long.md") if "django" not in code]
    (tmp_path / "guide.py").write_text("\n".join([SERVICE, *blocks, "pipeline.external(chunk)(lambda _: None)"]))
    return SimpleNamespace(**runpy.run_path(tmp_path / "guide.py"))


def test_result_and_parts_are_what_the_guide_says(tailcar_jobs, outbox, guide):
    jobs, [(_, status), (_, enqueue_parent)] = tailcar_jobs(guide.pipeline, outbox.url), manual.blocks("jobs/long.md", "sql")
    guide.quote.enqueue(outbox.db, guide.Order(17), key="order:17")
    guide.start_import(outbox.db, guide.File("b.csv", 250))
    outbox.db.execute(enqueue_parent)

    jobs.run_queued()

    assert (guide.show_quote(outbox.db, 17), guide.show_quote(outbox.db, 18)) == (
        ("succeeded", None, guide.Price(1700), None),
        None,
    )
    assert outbox.db.execute(status).fetchone().result == {"cents": 1700}
    imports = [guide.summary.status(outbox.db, key) for key in ("a.csv", "b.csv")]
    assert [(each.progress, each.result) for each in imports] == [((100, 100), "1 of 1 parts"), ((250, 250), "3 of 3 parts")]


def test_guides_own_test_passes_and_writes_each_contact_once(tailcar_jobs, outbox, guide):
    outbox.db.execute("create table contact (email text)")

    guide.test_each_contact_is_written_once(tailcar_jobs, outbox.url)

    assert tuple(outbox.db.execute("select count(*) as rows, count(distinct email) from contact").fetchone()) == (250, 250)
