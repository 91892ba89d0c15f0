"""A consumer is killed or frozen before and after each of its statements. No reconciler helps: its messages must be enough."""

import itertools
import os
import select
import signal
import socket
from urllib.parse import urlsplit

import pytest
import tailcar
from subject import WORK
from tailcar._connections.login import Login
from tailcar._consumer.consumer import Consumer
from tailcar._running.deadline import Deadline

pytestmark = pytest.mark.slow
DELETED, KEPT = 10, 11
FAILURES = {"transient": ValueError(), "later": tailcar.Later(), "busy": tailcar.Busy(), "permanent": tailcar.Permanent("NO")}


def pipeline_for(scenario, driver, calls):
    pipeline = driver.pipeline()

    def apply(job, db):
        driver.write(job, db)
        if scenario == "permanent" or (scenario in FAILURES and (job.attempt, job.deferrals) == (1, 0)):
            raise FAILURES[scenario]

    def call(job):
        (calls / job.id).touch()

    if scenario == "external":
        pipeline.external(WORK)(call)
    else:
        pipeline.transaction(WORK)(apply)
    return pipeline


def start(pipeline, url, message):
    """A process that delivers the message. It is forked, since importing an ORM takes longer than a whole case."""
    if pid := os.fork():
        return pid
    try:
        delivered = Consumer(pipeline, Login({"DATABASE_URL": url}).parameters).deliver("work", message, Deadline(45, 1))
        os._exit(KEPT if delivered.keeps_message else DELETED)
    finally:
        os._exit(1)


def keeps_message(pid):
    code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    assert code in (DELETED, KEPT, -signal.SIGKILL)
    return code != DELETED


def steps(listener, server):
    """Passes one connection on. From the claim on, it yields before the server gets a statement and before it has answered."""
    with listener.accept()[0] as client, socket.create_connection(server) as database:
        has_claimed, last = False, None
        while True:
            for source in select.select([client, database], [], [], 60)[0]:
                try:
                    data = source.recv(65536)
                except ConnectionResetError:
                    data = b""
                if not data:
                    return
                has_claimed |= b"tailcar_claim" in data
                if has_claimed and source is not last:
                    yield
                last = source
                (database if source is client else client).sendall(data)


@pytest.mark.parametrize("fault", ["kill", "freeze"])
@pytest.mark.parametrize("scenario", ["transaction", "external", *FAILURES])
def test_job_ends_and_has_its_effect_once_wherever_its_consumer_stops(outbox, driver, scenario, fault, tmp_path):
    pipeline, server = pipeline_for(scenario, driver, tmp_path), urlsplit(outbox.url)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        through_proxy = outbox.url.replace(f":{server.port}/", f":{listener.getsockname()[1]}/") + "?sslmode=disable"
        for point in itertools.count():
            message = outbox.message(job_id := outbox.add())
            victim, passing = start(pipeline, through_proxy, message), steps(listener, (server.hostname, server.port))
            is_reached = len(list(itertools.islice(passing, point + 1))) > point
            has_message = False
            if is_reached and fault == "kill":
                os.kill(victim, signal.SIGKILL)
                passing.close()
            elif is_reached:
                os.kill(victim, signal.SIGSTOP)
                outbox.end_leases()
                has_message = keeps_message(start(pipeline, outbox.url, message))
                os.kill(victim, signal.SIGCONT)
                list(passing)
            has_message |= keeps_message(victim)

            while outbox.send(job_id) or has_message:
                outbox.elapse("2 h")
                has_message = keeps_message(start(pipeline, outbox.url, message))

            job = outbox.job(job_id)
            effects = (tmp_path / job_id).exists() if scenario == "external" else job.effects
            assert (job.status, effects) == (("DEAD", 0) if scenario == "permanent" else ("SUCCEEDED", 1)), f"at point {point}"
            if not is_reached:
                break
    assert point >= (4 if scenario == "external" else 8)
