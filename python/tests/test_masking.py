"""Each host against `tests/masking.toml`, which says for all languages how the URLs in an error are masked."""

import logging
import sys
from pathlib import Path

import pytest
import tailcar
from subject import Work, until
from test_function import invoke
from worker_site import PRELOAD

if sys.version_info >= (3, 11):
    import tomllib
else:
    import tomli as tomllib

CASES = tomllib.loads((Path(__file__).parents[2] / "tests/masking.toml").read_text())
ONCE = tailcar.JobType("work", Work, max_attempts=1)
pipeline = tailcar.Pipeline()


class RefusedError(Exception):
    """Like the errors of HTTP clients, it builds its text from its fields."""

    def __init__(self, *, case):
        self.case = case

    def __str__(self):
        return CASES[self.case]["error"]


@pipeline.external(ONCE)
def fail(job):
    try:
        raise RefusedError(case=job.payload.name)
    except RefusedError as error:
        raise RuntimeError("the call failed") from error


def masked(name):
    return CASES[name].get("masked", CASES[name]["error"])


def assert_stored_masked(outbox, job_id, name):
    assert outbox.job(job_id).last_error.startswith(f"RuntimeError: the call failed: RefusedError: {masked(name)}\nTraceback")


def test_consumer_masks_the_urls_of_an_error_before_it_stores_or_logs_it(outbox, caplog, subtests):
    for name in CASES:
        with subtests.test(name):
            caplog.clear()
            job_id = outbox.add(name, ONCE)

            outbox.deliver(pipeline, job_id)

            assert_stored_masked(outbox, job_id, name)
            # A service's own formatter may format the exception again, as those for JSON do.
            logged = logging.Formatter().formatException(caplog.records[-1].exc_info)
            assert f"test_masking.RefusedError: {masked(name)}\n" in logged and ", in fail\n" in logged
            assert "SECRET" not in caplog.text


@pytest.mark.parametrize("log_format", ["text", "json"])
def test_worker_masks_the_urls_of_an_error_before_it_stores_or_logs_it(outbox, start, tmp_path, log_format):
    jobs = {name: ONCE.enqueue(outbox.db, Work(name)).id for name in CASES}

    start("tailcar", "worker", "test_masking", "--processes=1", f"--log-format={log_format}", *PRELOAD)

    for name, job_id in jobs.items():
        until(lambda job_id=job_id: outbox.job(job_id).status == "DEAD")
        assert_stored_masked(outbox, job_id, name)
    until(lambda: (tmp_path / "log").read_text().count("test_masking.RefusedError: ") == len(CASES))
    assert "SECRET" not in (tmp_path / "log").read_text()


def test_error_that_lambda_logs_for_a_failed_start_is_masked(outbox, tmp_path):
    (tmp_path / "broken.py").write_text("raise ValueError('cannot reach redis://:' + 'SEC' + 'RET' + '@cache')")

    _, error = invoke(outbox.url, [], TAILCAR_APP="broken:pipeline", PYTHONPATH=f"{tmp_path}:{Path(tailcar.__file__).parents[1]}")

    assert "ValueError: cannot reach redis://:***@cache" in error and "SECRET" not in error
    assert outbox.value("select error from tailcar_outbox.tailcar_start_failure") == "ValueError: cannot reach redis://:***@cache"


@pytest.mark.skipif(sys.version_info < (3, 11), reason="exception groups and notes came with Python 3.11")
def test_members_and_notes_of_a_logged_exception_group_are_masked_and_the_original_is_unchanged(caplog):
    member = RefusedError(case="query_values")
    group = ExceptionGroup("two tasks", [member, KeyError("other")])  # noqa: F821
    group.add_note(CASES["password"]["error"])
    member.__context__ = group

    logging.getLogger("tailcar").error("failed: %s", member, exc_info=group)

    assert caplog.text.count(masked("query_values")) == 2 and masked("password") in caplog.text
    assert "KeyError: 'other'" in caplog.text
    assert "SECRET" not in caplog.text and "SECRET" in group.__notes__[0]


def test_logged_exception_without_a_secret_is_the_original(caplog):
    error = RefusedError(case="urls_without_secrets")

    logging.getLogger("tailcar").error("failed", exc_info=error)

    assert caplog.records[0].exc_info[1] is error
