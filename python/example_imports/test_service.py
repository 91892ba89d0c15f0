"""These tests empty the database in DATABASE_URL."""

import os
from pathlib import Path

import jobs
import outside
import psycopg
import pytest
import web
from fastapi import HTTPException

URL = os.environ["DATABASE_URL"]
CSV = b"".join(b"Title %d,3\n" % row for row in range(250))


@pytest.fixture
def kit(tailcar_jobs):
    kit = tailcar_jobs(jobs.pipeline, URL)
    kit.clear()
    with web.connect() as db:
        db.execute("drop table if exists document, reset_secret;" + Path(__file__).with_name("schema.sql").read_text())
    return kit


@pytest.fixture
def mails(monkeypatch):
    sent = []
    monkeypatch.setattr(outside, "mail", lambda to, text: sent.append((to, text)))
    return sent


def count(rows):
    with psycopg.connect(URL) as db:
        return db.execute(f"select count(*) from {rows}").fetchone()[0]


def test_import_ends_with_one_summary_however_often_it_is_started(kit, mails):
    web.start_import("acme", "march", CSV), web.start_import("acme", "march", CSV)
    assert web.show_import("acme", "march") == {"state": "waiting", "progress": (0, 250), "result": None}

    kit.run_queued()

    assert web.show_import("acme", "march") == {"state": "succeeded", "progress": (250, 250), "result": jobs.Totals(3, 0, 0)}
    assert (count("document"), len(mails)) == (250, 1)


def test_refused_chunk_is_reported(kit):
    web.start_import("acme", "march", b",1\n" + CSV)

    kit.run_queued()

    assert web.show_import("acme", "march") == {"state": "succeeded", "progress": (151, 251), "result": jobs.Totals(2, 1, 0)}


def test_cancelled_import_writes_nothing_even_after_a_redrive(kit):
    web.start_import("acme", "march", CSV)

    web.cancel_import("acme", "march")
    kit.redrive()

    assert (web.show_import("acme", "march")["result"], count("document")) == (jobs.Totals(0, 0, 3), 0)


def test_customer_does_not_see_the_import_of_another(kit):
    web.start_import("acme", "march", CSV)

    with pytest.raises(HTTPException, match="404"):
        web.show_import("other", "march")


def test_chunk_is_written_once_despite_a_crash(kit):
    assert kit.crash_and_retry(jobs.chunk, jobs.Chunk([("Title", 3)]), group="acme").state == "succeeded"

    assert count("document where customer = 'acme'") == 1


def test_export_shows_its_progress_and_then_its_link(kit):
    web.start_export("acme", "march")

    kit.run_queued(steps=10)
    assert web.show_export("acme", "march")["progress"] == (10, 40)

    [outcome] = kit.run_queued()
    assert web.show_export("acme", "march") == {"state": "succeeded", "progress": (40, 40), "result": f"/files/{outcome.id}.pdf"}


def test_page_that_a_crash_repeats_keeps_its_idempotency_key(kit, monkeypatch):
    calls = []
    monkeypatch.setattr(outside, "PAGES", 3)
    monkeypatch.setattr(outside, "render", lambda _, page, key: calls.append((page, key)))

    kit.crash_and_retry(jobs.export, jobs.Customer("acme"))

    assert ([page for page, _ in calls], len({key for _, key in calls})) == ([0, 0, 1, 1, 2, 2], 3)


def test_report_follows_its_schedule_and_a_bad_zone_is_refused(kit, mails):
    web.set_schedule("acme", "0 9 * * MON", "Asia/Tokyo")
    with pytest.raises(HTTPException, match="422"):
        web.set_schedule("acme", "0 9 * * MON", "Gone/Zone")

    tick = kit.fire_schedule(jobs.report, "acme")
    kit.run_queued()

    assert mails == [("acme", f"Your report of {tick:%Y-%m-%d}")]


def test_token_is_stored_neither_in_an_error_nor_after_its_mail(kit, monkeypatch):
    def refuse(_, text):
        raise OSError(f"502 for {text}")

    with web.connect() as db, monkeypatch.context() as outage:
        outage.setattr(outside, "mail", refuse)
        jobs.request_reset(db, "ada@example.com", "s3cr3t")
        db.commit()
        assert [each.state for each in kit.run_queued()] == ["retrying"]
    assert count("tailcar_outbox.jobs where jobs::text like '%s3cr3t%'") == 0

    kit.run_retries()
    assert count("reset_secret") == 0
