"""The recipes of docs/jobs/recipes.md, in a worker."""

import runpy
from collections import Counter
from functools import partial
from types import SimpleNamespace

import manual
import psycopg
import pytest
from subject import until


@pytest.fixture
def recipes(outbox, tmp_path):
    [(_, tables)] = manual.blocks("jobs/recipes.md", "sql")
    outbox.db.execute(tables)
    (tmp_path / "recipes.py").write_text("\n".join(code for _, code in manual.blocks("jobs/recipes.md")))
    return SimpleNamespace(**runpy.run_path(tmp_path / "recipes.py"))


def test_each_recipe_does_what_its_page_says(outbox, start, tmp_path, recipes):
    db = outbox.db
    for number in range(20):
        recipes.document_changed(db, number % 2)
        recipes.newsletter.enqueue(db, recipes.About(number))
        recipes.receive(db, {"id": "evt_1", "try": number, "long": "x" * 70_000, "refused by jsonb": "\0 \ud83d"})
    for job_type in (recipes.password_mail, recipes.to_sns, recipes.to_bus):
        job_type.enqueue(db, recipes.About(17))
    for export_id, parts in ((1, 5), (2, 0)):
        recipes.begin_export(db, export_id, parts)
        db.execute("insert into upload values (%s)", [export_id])
        recipes.upload.enqueue(db, recipes.About(export_id))

    start("tailcar", "worker", "recipes", "--processes=2", cwd=tmp_path)

    until(lambda: outbox.value("select bool_and(finished_at is not null) from tailcar_outbox.jobs"))
    calls = outbox.value("select array(select job_id from effect order by id)")
    once = dict.fromkeys(["index 0", "index 1", "password-mail", "webhook 0", "sns 17"], 1)
    assert Counter(calls) == once | {"newsletter": 20, "part": 2, "progress (50, None)": 2, "bus": 2}
    assert calls[calls.index("password-mail") :].count("newsletter") > 10
    exports = db.execute("select parts_left, url, has_failed from export order by id").fetchall()
    assert exports == [(0, "/exports/1.zip", False), (0, "/exports/2.zip", None)]
    assert outbox.value("select array(select state from upload order by id)") == ["failed", "done"]


def test_fifo_topic_gets_each_group_in_order_and_can_recognise_a_repeat(outbox, start, tmp_path, recipes):
    for state in ("stored", "scanned", "done"):
        for upload_id in (1, 2):
            recipes.set_state(outbox.db, upload_id, state)

    start("tailcar", "worker", "recipes", "--processes=1", "--threads=4", cwd=tmp_path)

    until(lambda: outbox.value("select bool_and(finished_at is not null) from tailcar_outbox.jobs"))
    calls = [call.split() for call in outbox.value("select array(select job_id from effect order by id)")]
    for upload_id in "12":
        assert [state for group, _, state in calls if group == upload_id] == ["stored", "scanned", "scanned", "done"]
    assert len({deduplication_id for _, deduplication_id, _ in calls}) == 6


def test_dead_part_fails_its_export_and_a_copy_counts_only_if_its_part_is_missing(tailcar_jobs, outbox, recipes, monkeypatch):
    monkeypatch.setattr(recipes.service, "connect", partial(psycopg.connect, outbox.url))
    jobs, export = tailcar_jobs(recipes.pipeline, outbox.url), "select array[parts_left, has_failed::integer] from export"
    recipes.begin_export(outbox.db, 3, 2)
    assert Counter(outcome.state for outcome in jobs.run_queued()) == {"dead": 1, "succeeded": 2}

    jobs.run(recipes.part, recipes.Part(3, 1))
    assert (outbox.value(export), jobs.run_queued()) == ([1, 1], [])

    jobs.run(recipes.part, recipes.Part(3, 0))
    assert (outbox.value(export), [outcome.state for outcome in jobs.run_queued()]) == ([0, 0], ["succeeded"])


def test_long_job_resumes_after_a_deploy_and_repeats_no_page(outbox, start, tmp_path, recipes):
    outbox.db.execute("insert into export (id) values (1)")
    job_id = recipes.render.enqueue(outbox.db, recipes.About(1)).id
    pages = "select array(select job_id from effect order by id)"
    old = start("tailcar", "worker", "recipes", "--processes=1", cwd=tmp_path)
    until(lambda: "page 1" in outbox.value(pages))

    old.terminate()
    assert (old.wait(60), outbox.value("select pages_done from export")) == (0, 2)
    start("tailcar", "worker", "recipes", "--processes=1", "--threads=2", cwd=tmp_path)

    until(lambda: outbox.job(job_id).status == "SUCCEEDED")
    assert (outbox.value(pages), outbox.job(job_id).attempt_count) == (["page 0", "page 1", "page 2"], 1)
