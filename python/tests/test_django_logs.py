"""What a service's tasks log, and what its ADMINS get, in a worker and in Lambda."""

import json
import os
import re

import pytest

pytestmark = pytest.mark.slow
MAIL = "To: ops@example.com"
LINES = """
import logging, vendored
vendored.call()
logging.getLogger("psutil").info("hidden by its name")
logging.getLogger("psutil").warning("shown warning")
logging.getLogger("task_app").info("shown by its name")
logging.getLogger("email").info("shown by its file")
logging.getLogger("pytest").setLevel("INFO")
logging.getLogger("pytest.part").info("shown by its level")
"""
SWALLOWED = """
signal = django.dispatch.Signal()
signal.connect(lambda **_: {}["of a signal"], weak=False)
signal.send_robust(None)
django.db.transaction.on_commit(lambda: {}["of a callback"], robust=True)
"""
# A test may run across a full hour.
HOURS = "select count(distinct date_trunc('hour', finished_at, 'UTC')) from tailcar_outbox.jobs"
HANDLERS = {"all": {"class": "logging.StreamHandler"}, "mail": {"class": "django.utils.log.AdminEmailHandler", "level": "ERROR"}}
OWN_LOGGING = {"version": 1, "disable_existing_loggers": False, "handlers": HANDLERS, "root": {"handlers": list(HANDLERS)}}


def test_info_lines_of_the_service_show_and_those_of_libraries_do_not(tasks, tmp_path):
    # A function's libraries lie beside its own code.
    (tmp_path / "vendored.py").write_text("import logging\ndef call(): logging.info('hidden by its file')")
    (tmp_path / "vendored-1.dist-info").mkdir()
    (tmp_path / "vendored-1.dist-info/RECORD").write_text("vendored.py,,")
    tasks.add("plain", LINES)

    assert tasks.run(PYTHONPATH=f"{os.environ['PYTHONPATH']}{os.pathsep}{tmp_path}") == ["SUCCEEDED"]

    assert (tasks.log().count("shown"), tasks.log().count("hidden")) == (4, 0)


@pytest.mark.parametrize("settings", [{}, {"LOGGING": OWN_LOGGING}], ids=["default", "root mails"])
def test_each_attempt_is_signalled_and_logged_once_and_only_the_death_is_mailed(tasks, settings):
    tasks.add("retried", "1 / 0", attempts=2, in_receiver="write(task_result.status)")

    assert (tasks.run(SETTINGS=json.dumps(settings)), tasks.rows()) == (["DEAD"], ["FAILED"] * 2)

    logged, mail = tasks.log().split(MAIL)
    assert re.findall(r'Traceback .*\n +File ".*/(.*)"', logged) == ["task_app.py"] * 2
    assert "is dead" in mail and "ZeroDivisionError" in mail and "state=FAILED" not in logged


def test_death_that_the_process_could_not_foresee_is_mailed(tasks, outbox):
    tasks.add("plain", attempts=8)
    # The payload is unreadable, and the job has waited for an hour for a release that can read it.
    outbox.db.execute("""update tailcar_outbox.job set payload = '{"args": 1}';
                         update tailcar_outbox.outbox set last_error = 'bad', last_ending = 'bad_payload',
                                                          unrunnable_count = 85, unrunnable_since = now()""")

    assert tasks.run() == ["DEAD"]

    _, mail = tasks.log().split(MAIL)
    assert "is dead" in mail


def test_mail_that_cannot_be_sent_costs_no_other_task(tasks):
    tasks.add("plain", "settings.EMAIL_BACKEND = 'missing.Backend'; 1 / 0")
    tasks.add("plain")

    assert tasks.run() == ["DEAD", "SUCCEEDED"]
    assert "failed to report the dead job" in tasks.log()


@pytest.mark.parametrize(("tasks", "debug"), [("worker", False), ("worker", True), ("lambda", False)], indirect=["tasks"])
def test_each_error_that_django_only_logs_is_printed_once(tasks, debug):
    tasks.add("plain", SWALLOWED, in_receiver="{}['of a task']")

    statuses = tasks.run(SETTINGS=json.dumps({"DEBUG": debug}), EMAIL_BACKEND="django.core.mail.backends.dummy.EmailBackend")

    assert (statuses, re.findall(r"KeyError: 'of a (\w+)'", tasks.log())) == (["SUCCEEDED"], ["signal", "callback", "task"])


def test_admins_get_one_mail_for_each_task_and_hour_from_all_processes(tasks, outbox):
    for name in ["atomic"] * 3 + ["awaited"] * 3:
        tasks.add(name, "1 / 0")

    assert tasks.run("--processes=3", "--max-jobs=1", "--preload") == ["DEAD"] * 6

    assert 2 <= tasks.log().count(MAIL) <= 2 * outbox.value(HOURS)
    assert outbox.value("select count(*) from tailcar_outbox.jobs where dead_reason = 'CANCELLED'") == tasks.log().count(MAIL)


def test_mail_backend_that_enqueues_starts_no_loop(tasks, outbox):
    tasks.add("plain", "django.core.mail.mail_admins('subject', 'text')")

    tasks.run("--processes=1", "--max-jobs=1", "--preload", EMAIL_BACKEND="task_app.EnqueuingBackend")

    assert 2 <= len(tasks.rows()) <= 1 + outbox.value(HOURS)


@pytest.mark.parametrize("tasks", ["lambda"], indirect=True)
def test_process_counts_its_own_mails_if_the_outbox_takes_no_key(tasks, outbox):
    outbox.db.execute("alter table tailcar_outbox.job add check (job_key is null)")
    for _ in range(2):
        tasks.add("plain", "1 / 0")

    assert (tasks.run(), tasks.log().count(MAIL)) == (["DEAD"] * 2, 1)
