"""The recipes of docs/jobs/recipes.md, in a worker."""

import runpy
from collections import Counter
from types import SimpleNamespace

import manual
import psutil
import pytest
from hosts import FINISHED
from subject import until

at_both_levels = pytest.mark.parametrize("recipes", ["read committed", "repeatable read"], indirect=True)


@pytest.fixture
def recipes(request, outbox, tmp_path):
    outbox.db.execute(f"alter database {outbox.db.info.dbname} set default_transaction_isolation = '{request.param}'")
    [(_, tables)] = manual.blocks("jobs/recipes.md", "sql")
    outbox.db.execute(tables)
    (tmp_path / "recipes.py").write_text("\n".join(code for _, code in manual.blocks("jobs/recipes.md")))
    return SimpleNamespace(**runpy.run_path(tmp_path / "recipes.py"))


@at_both_levels
def test_each_recipe_does_what_its_page_says(outbox, start, tmp_path, recipes):
    db = outbox.db
    for number in range(20):
        recipes.document_changed(db, number % 2)
        recipes.newsletter.enqueue(db, recipes.About(number))
        recipes.receive(db, {"id": "evt_1", "try": number, "long": "x" * 70_000, "refused by jsonb": "\0 \ud83d"})
    for job_type in (recipes.password_mail, recipes.to_sns, recipes.to_bus):
        job_type.enqueue(db, recipes.About(17))
    for upload_id in (1, 2):
        db.execute("insert into upload values (%s)", [upload_id])
        recipes.upload.enqueue(db, recipes.About(upload_id))

    start("tailcar", "worker", "recipes", "--processes=2", cwd=tmp_path)

    until(lambda: outbox.value("select bool_and(finished_at is not null) from tailcar_outbox.jobs"))
    calls = outbox.value("select array(select job_id from effect order by id)")
    once = dict.fromkeys(["index 0", "index 1", "password-mail", "webhook 0", "sns 17"], 1)
    assert Counter(calls) == once | {"newsletter": 20, "bus": 2}
    assert calls[calls.index("password-mail") :].count("newsletter") > 10
    assert outbox.value("select array(select state from upload order by id)") == ["failed", "done"]


@at_both_levels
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


@at_both_levels
def test_webhook_is_applied_once_although_its_worker_freezes(outbox, start, tmp_path, recipes):
    recipes.receive(outbox.db, {"id": "evt_1", "try": 0, "freezes": True})
    frozen = start(*(command := ["tailcar", "worker", "recipes", "--processes=2", "--lease=3"]), cwd=tmp_path)
    until(lambda: frozen.status() == psutil.STATUS_STOPPED)

    outbox.end_leases()
    start(*command, cwd=tmp_path)
    until(lambda: outbox.value(FINISHED))
    for process in (frozen, *frozen.children()):
        process.resume()
    frozen.terminate()
    frozen.wait(60)

    assert sorted(outbox.rows()) == ["frozen", "frozen", "webhook 0"]
