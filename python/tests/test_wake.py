"""Wake-ups, through boto3 to a stand-in for SQS."""

import json
import os
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
import tailcar
from subject import WORK, Work
from tailcar._enqueuing import wake as _wake
from test_enqueuing import TOMORROW, each_way, with_asyncpg, with_psycopg

JOBS = "select count(*) from tailcar_outbox.job"


class Sqs(BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.calls.append(json.loads(self.rfile.read(int(self.headers["content-length"]))) | dict(self.headers))
        self.server.answers.wait()
        self.send_response_only(self.server.status)
        self.end_headers()
        self.wfile.write(b'{"__type": "com.amazonaws.sqs#QueueDoesNotExist"}' if self.server.status == 400 else b"{}")


@pytest.fixture
def sqs(monkeypatch):
    with ThreadingHTTPServer(("127.0.0.1", 0), Sqs) as server:
        server.calls, server.status, server.answers = [], 200, threading.Event()
        server.answers.set()
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        for name, value in {
            "TAILCAR_WAKE_URL": "https://sqs.eu-north-1.amazonaws.com/1/shop_wake",
            "AWS_ENDPOINT_URL_SQS": f"http://127.0.0.1:{server.server_port}",
            "AWS_ACCESS_KEY_ID": "none",
            "AWS_SECRET_ACCESS_KEY": "none",
            "AWS_EC2_METADATA_DISABLED": "true",
        }.items():
            monkeypatch.setenv(name, value)
        # So that a busy machine changes no count.
        monkeypatch.setattr(_wake, "PATIENCE_S", 60)
        monkeypatch.setattr(_wake, "LASTS_S", 600)
        _wake._wakers.clear()
        yield server
        server.answers.set()
        join_calls()
        server.shutdown()


def join_calls():
    for thread in threading.enumerate():
        if thread.name == "tailcar-wake":
            thread.join()


@each_way
def test_each_write_and_no_read_wakes_before_the_commit(outbox, sqs, transaction, monkeypatch):
    monkeypatch.setattr(_wake, "LASTS_S", 0)

    with transaction(outbox.url) as call:
        call(WORK.enqueue, Work(), key="a")
        call(WORK.reschedule, "a", TOMORROW)
        call(WORK.signal, "a", tailcar.Signal("paid", bool), True)
        call(WORK.list_parts, "a")
        call(WORK.cancel, "a")
        call(WORK.state, "a")
        call(tailcar.publish, "others", "paid")
        with pytest.raises(tailcar.Conflict):
            call(tailcar.enqueue_all, [WORK.job(Work("other"), key="a"), WORK.job(Work())])

        assert [each["QueueUrl"] for each in sqs.calls] == [os.environ["TAILCAR_WAKE_URL"]] * 6
    assert "/eu-north-1/sqs/" in sqs.calls[0]["Authorization"]


def test_threads_share_a_wake_up_and_a_forked_process_sends_its_own(sqs):
    threads = [threading.Thread(target=tailcar.wake) for _ in range(20)]
    for step in (threading.Thread.start, threading.Thread.join):
        for thread in threads:
            step(thread)
    assert len(sqs.calls) == 1

    if (child := os.fork()) == 0:
        tailcar.wake()
        os._exit(0)

    assert (os.waitpid(child, 0)[1], len(sqs.calls)) == (0, 2)


@pytest.mark.parametrize(("trouble", "calls"), [("QueueDoesNotExist", 2), ("is not a queue URL", 0), ("install boto3", 0)])
def test_wake_up_that_fails_is_logged_once_and_costs_no_job(outbox, sqs, monkeypatch, caplog, trouble, calls):
    sqs.status = 400
    if "URL" in trouble:
        monkeypatch.setenv("TAILCAR_WAKE_URL", "arn:aws:sqs:eu-north-1:1:shop_wake")
    if "boto3" in trouble:
        monkeypatch.setitem(sys.modules, "boto3", None)

    for _ in range(5):
        WORK.enqueue(outbox.db, Work())
        join_calls()

    [warning] = caplog.messages
    assert (trouble in warning, len(sqs.calls), outbox.value(JOBS)) == (True, calls, 5)


def test_warning_about_a_late_call_does_not_hide_why_it_fails(sqs, monkeypatch, caplog):
    monkeypatch.setattr(_wake, "PATIENCE_S", 0.01)
    monkeypatch.setattr(_wake, "RECOVERY_S", 0)
    sqs.status = 400

    for _ in range(3):
        sqs.answers.clear()
        tailcar.wake()
        sqs.answers.set()
        join_calls()

    late, failed = caplog.messages
    assert "timed out; if this persists" in late and "QueueDoesNotExist" in failed


@pytest.mark.parametrize("transaction", [with_psycopg, with_asyncpg])
def test_queue_that_hangs_is_waited_for_once_although_it_answers_in_between(outbox, sqs, transaction, monkeypatch, caplog):
    monkeypatch.setattr(_wake, "PATIENCE_S", 0.3)
    monkeypatch.setattr(_wake, "LASTS_S", 0)
    sqs.answers.clear()
    with transaction(outbox.url) as call:
        call(WORK.enqueue, Work())
        sqs.answers.set()
        call(WORK.enqueue, Work())
        join_calls()
        sqs.answers.clear()

        assert _wake._current().begin() is None
    assert ("timed out; if this persists" in caplog.text, outbox.value(JOBS)) == (True, 2)


@pytest.mark.parametrize(("variable", "patience"), [("ELSEWHERE", [4, 0, 0]), ("AWS_LAMBDA_RUNTIME_API", [4, 0, 10])])
def test_slow_calls_share_the_patience_and_one_that_lambda_has_frozen_takes_none(sqs, monkeypatch, variable, patience):
    now, left = [time.time()], []
    monkeypatch.setenv(variable, "127.0.0.1:1")
    monkeypatch.setattr(_wake, "PATIENCE_S", 10)
    monkeypatch.setattr(_wake, "LASTS_S", 0)
    monkeypatch.setattr(time, "time", lambda: now[0])

    for seconds in (6, 3.9, 60):
        sqs.answers.clear()
        _wake._current().begin()
        now[0] += seconds
        sqs.answers.set()
        join_calls()
        left.append(_wake._current().patience())

    assert left == pytest.approx(patience)
