"""The programs of docs/events.md in the test kit, and events in the command."""

import json
import os
import runpy
import subprocess
from datetime import datetime, timezone

import manual
import pytest
import tailcar
from subject import WORK, until


@pytest.fixture
def guide(outbox, tmp_path):
    outbox.db.execute(dict(manual.blocks("events.md", "sql"))["tables.sql"])
    for name, code in manual.blocks("events.md"):
        (tmp_path / name).write_text(code)
    return lambda module: runpy.run_path(tmp_path / f"{module}.py")["pipeline"]


def test_guide_s_own_test_passes(outbox, guide, tmp_path):
    (tmp_path / "conftest.py").write_text(f"import pytest\n@pytest.fixture\ndef database_url(): return {outbox.url!r}")

    subprocess.run(["pytest", "-p", "tailcar.testing", "-p", "no:django"], cwd=tmp_path, check=True)

    assert outbox.value("select count(*) from history") == 1


def test_upload_survives_the_test_event_an_encoded_key_and_a_late_notification(tailcar_jobs, outbox, guide):
    jobs = tailcar_jobs(guide("uploads"), outbox.url)
    files = [{"key": "a+b%2B.csv", "size": size, "sequencer": sequencer} for size, sequencer in ((2, "100"), (1, "FF"))]

    for body in [{"Event": "s3:TestEvent"}, *({"Records": [{"s3": {"object": file}}]} for file in files)]:
        assert jobs.receive("uploads", json.dumps(body)).state == "succeeded"

    assert outbox.db.execute("select key, size from file").fetchall() == [("a b+.csv", 2)]


def test_unreadable_body_makes_a_dead_job_whose_error_does_not_quote_it(tailcar_jobs, outbox, guide):
    jobs = tailcar_jobs(guide("subscriber"), outbox.url)

    for body, fault in (("secret", "Invalid JSON"), ('{"order_id": "secret"}', "order_id"), ("[" * 100_000, "Invalid JSON")):
        outcome = jobs.receive("orders.fifo", body)
        assert (outcome.state, fault in str(outcome.error), "secret" in str(outcome.error)) == ("dead", True, False)
    with pytest.raises(tailcar.Error, match="does not receive from 'orders'"):
        jobs.receive("orders", "{}")
    with pytest.raises(TypeError, match="ReceivedMessage"):
        tailcar.Pipeline().receive("orders", WORK)


def test_kit_recognises_a_repeat_by_its_event_id_before_any_other(tailcar_jobs, outbox, guide):
    jobs, body = tailcar_jobs(guide("subscriber"), outbox.url), '{"order_id": 1, "version": 1, "state": "paid"}'

    for sqs_id in (None, None, "another"):
        jobs.receive("orders.fifo", body, attributes={"tailcar_event_id": "e"}, id=sqs_id)

    assert outbox.value("select array(select payload ->> 'id' from tailcar_outbox.job)") == ["e"]


def test_handler_reads_the_topic_subject_and_time_and_also_a_message_stored_without_them(tailcar_jobs, outbox):
    placed, pipeline, seen = tailcar.JobType("placed", tailcar.ReceivedMessage), tailcar.Pipeline(), []
    pipeline.receive("orders", placed)
    pipeline.external(placed)(lambda job: seen.append((job.payload.topic, job.payload.subject, job.payload.sent_at)))
    jobs, sent_at = tailcar_jobs(pipeline, outbox.url), datetime(2026, 1, 1, tzinfo=timezone.utc)

    jobs.receive("orders", "{}", topic="arn:t", subject="Placed", sent_at=sent_at)
    outbox.db.execute("""select tailcar_outbox.tailcar_enqueue_job('placed', '{"body": "", "attributes": {}, "id": "1"}')""")
    jobs.run_queued()

    assert seen == [("arn:t", "Placed", sent_at), (None, None, None)]


def test_worker_that_cannot_read_its_queue_says_so_and_goes_on_running_jobs(outbox, guide, start, tmp_path):
    keys = {"AWS_REGION": "eu-west-1", "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test"}
    start("tailcar", "worker", "uploads", "--processes=1", "--receive-from=uploads=http://127.0.0.1:1/1/a", cwd=tmp_path, **keys)

    until(lambda: outbox.value("select count(error) from tailcar_outbox.tailcar_received_queue"))

    status = subprocess.check_output(["tailcar", "status"], env=os.environ | {"DATABASE_URL": outbox.url})
    assert "cannot_receive" in [problem["kind"] for problem in json.loads(status)["problems"]]
    message = tailcar.ReceivedMessage('{"Event": "s3:TestEvent"}', {}, "1")
    job = tailcar.JobType("uploaded", tailcar.ReceivedMessage).enqueue(outbox.db, message)
    until(lambda: outbox.job(job.id).status == "SUCCEEDED")


def test_event_is_found_with_its_trace_and_erased(outbox):
    def command(*words):
        return subprocess.check_output(["tailcar", *words], env=os.environ | {"DATABASE_URL": outbox.url}, text=True)

    tailcar.trace_with(lambda: "00-a-b-01")
    try:
        event_id = tailcar.publish(outbox.db, "crm", "ada@example.com \x9b2J")
    finally:
        tailcar.trace_with(None)
    outbox.db.execute("update tailcar_outbox.integration_event set status = 'PUBLISHED', published_at = now()")

    listed, shown = command("events", "--contains=ADA@", "--table"), command("show", event_id[:12], "--table")
    assert [event_id[:12] in listed, "sent at" in shown, "00-a-b-01" in shown] == [True] * 3
    assert "\x9b" not in listed + shown
    command("delete", event_id[:12], "--why=erasure", "--yes")
    assert json.loads(command("events", "--destination=crm")) == {"events": [], "more": False}


def test_publisher_s_id_names_its_event_and_the_error_for_several_prints_a_command_that_lists_them(outbox):
    def command(line):
        variables = os.environ | {"DATABASE_URL": outbox.url}
        return subprocess.run(line, shell=True, env=variables, text=True, capture_output=True, check=False)

    first = tailcar.publish(outbox.db, "crm", "x" * 500, id="order 17")
    assert json.loads(command("tailcar show 'order 17'").stdout)["event_id"] == first

    tailcar.publish(outbox.db, "erp", "two\nlines", id="order 17")
    *_, advice, _ = command("tailcar show 'order 17'").stderr.split("`")

    _header, _rule, *rows = command(f"{advice} --table").stdout.splitlines()
    assert [row.split()[1:4] for row in rows] == [["erp", "order", "17"], ["crm", "order", "17"]]
