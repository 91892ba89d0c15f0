"""The hook around each attempt, a handler's timeout, and the manual's recipes with the real Sentry and OpenTelemetry."""

import asyncio
import sys
import time
from contextlib import contextmanager
from datetime import timedelta

import manual
import pytest
import sentry_sdk
import tailcar
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from subject import WORK, Work, fail_once

DEFERRED = "create temporary table once (id integer unique initially deferred); insert into once values (1), (1)"


@pytest.fixture(autouse=True)
def _untraced():
    yield
    tailcar.trace_with(None)


def test_hook_ends_after_the_outcome_is_stored_and_sees_errors_that_no_handler_does(outbox, driver):
    pipeline, seen = driver.pipeline(), []
    pipeline.transaction(WORK)(lambda job, db: driver.execute(db, job.payload.name))

    @pipeline.around
    @contextmanager
    def hook(job):
        try:
            yield
        finally:
            seen.append((job.job_type, job.payload, outbox.job(job.id).status, type(sys.exc_info()[1]).__name__))

    outbox.run(pipeline, "select")
    outbox.run(pipeline, DEFERRED)
    outbox.deliver(pipeline, outbox.value("""select job_id from tailcar_outbox.tailcar_try_enqueue_job('work', '{"name": 1}')"""))

    assert seen == [
        ("work", {"name": "select"}, "SUCCEEDED", "NoneType"),
        ("work", {"name": DEFERRED}, "RETRY", "UniqueViolation"),
        ("work", {"name": 1}, "DEAD", "PayloadError"),
    ]


@pytest.mark.parametrize("mischief", ["swallows", "gives up", "exits"])
def test_hook_that_was_entered_cannot_change_the_outcome(outbox, mischief, caplog):
    pipeline = tailcar.Pipeline()
    pipeline.external(WORK)(fail_once)

    @pipeline.around
    @contextmanager
    def hook(_):
        try:
            yield
        except ValueError:
            pass
        finally:
            if mischief != "swallows":
                raise SystemExit if mischief == "exits" else tailcar.Permanent("HOOK")

    failed = outbox.run(pipeline)

    error = failed.last_error.splitlines()[0]
    assert (failed.status, error, outbox.retry(pipeline, failed).status) == ("RETRY", "ValueError: once", "SUCCEEDED")
    assert caplog.text.count("the hook failed") == (0 if mischief == "swallows" else 2)


def test_hook_that_would_never_run_is_refused():
    def plain(_):
        yield

    pipeline = tailcar.Pipeline()
    with pytest.raises(TypeError, match="@contextmanager"):
        pipeline.around(plain)
    pipeline.around(contextmanager(plain))
    with pytest.raises(ValueError, match="already has a hook"):
        pipeline.around(contextmanager(plain))


@pytest.mark.parametrize("header", [lambda: 1 / 0, lambda: b"bytes", lambda: "a\0", lambda: "\ud800", lambda: ""])
def test_job_is_enqueued_whatever_the_source_of_its_trace_does(outbox, header):
    tailcar.trace_with(header)

    assert outbox.job(outbox.add()).trace_header is None


def test_key_is_the_same_job_in_any_trace(outbox):
    first = WORK.enqueue(outbox.db, Work(), key="key")
    tailcar.trace_with(lambda: "another")

    assert WORK.enqueue(outbox.db, Work(), key="key") == tailcar.Enqueued(first.id, is_new=False)


def test_timeout_costs_an_attempt_and_leaves_no_row(outbox, driver):
    pipeline = driver.pipeline()
    pipeline.transaction(WORK, timeout=timedelta(seconds=0.3))(lambda job, db: (driver.write(job, db), time.sleep(60)))

    job = outbox.run(pipeline)

    assert (job.attempt_count, job.effects) == (1, 0)
    assert job.last_error.splitlines()[0] == "it was stopped at its type's timeout of 0.3 s"


@pytest.mark.parametrize("timeout", [5, timedelta(0), timedelta.max])
def test_timeout_that_is_no_time_is_refused(timeout):
    with pytest.raises(ValueError, match="timeout must be a positive timedelta"):
        tailcar.Pipeline().external(WORK, timeout=timeout)(fail_once)


def test_recipes_report_each_failure_with_its_exception_its_own_user_and_its_trace(outbox):
    recipes, events, spans, pipeline = {}, [], InMemorySpanExporter(), tailcar.Pipeline()
    for _, code in manual.blocks("jobs/hooks.md"):
        exec(code, recipes)

    class Memory(sentry_sdk.transport.Transport):
        def capture_envelope(self, envelope):
            events.extend(filter(None, [envelope.get_event()]))

    trace.set_tracer_provider(provider := TracerProvider())
    provider.add_span_processor(SimpleSpanProcessor(spans))

    @pipeline.around
    @contextmanager
    def both(job):
        with recipes["traced"](job), recipes["reported"](job):
            yield

    @pipeline.external(WORK, timeout=timedelta(seconds=1))
    async def work(job):
        if job.key in ("succeeds", "fails as ada"):
            sentry_sdk.set_user({"id": job.key})
        if job.key == "succeeds":
            WORK.enqueue(outbox.db, Work(), key="next", group="acme")
        elif job.key == "hangs":
            await asyncio.sleep(60)
        else:
            raise tailcar.Later() if job.key == "waits" else KeyError(job.key)

    with trace.get_tracer("web").start_as_current_span("request") as request:
        ids = [outbox.add(name) for name in ("succeeds", "fails as ada", "fails", "waits", "hangs")]
    with sentry_sdk.new_scope() as scope:
        # The integrations would patch the drivers for all later tests.
        scope.set_client(sentry_sdk.Client("http://key@127.0.0.1:1/1", transport=Memory, default_integrations=False))
        outbox.deliver(pipeline, *ids)

    assert [(event["tags"]["job.id"], event["exception"]["values"][-1]["type"], event.get("user")) for event in events] == [
        (ids[1], "KeyError", {"id": "fails as ada"}),
        (ids[2], "KeyError", None),
        (ids[4], "Stopped", None),
    ]
    _, *attempts = spans.get_finished_spans()
    assert {span.parent.span_id for span in attempts} == {request.get_span_context().span_id}
    assert [len(span.events) for span in attempts] == [not span.status.is_ok for span in attempts] == [0, 1, 1, 0, 1]
    assert f"{attempts[0].context.span_id:016x}" in outbox.value(
        "select trace_header from tailcar_outbox.job where job_key = 'next'"
    )
