"""What docs/django.md says of connections: the next task gets the same session, and inherits nothing."""

import json

import pytest

SESSION = """select json_build_array(
    pg_backend_pid(), nullif(current_setting('app.tenant', true), ''), to_regclass('pg_temp.scratch') is not null,
    (select count(*) from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()),
    current_setting('role'), current_setting('search_path'), current_setting('work_mem'))::text"""
LOOKS = f"write(sql({SESSION!r}))"
LEAVES = """
sql("set app.tenant = 'acme'; create temporary table scratch (); select pg_advisory_lock(7)")
sql("set work_mem = 77; set search_path = tenant" + "; set role pg_read_all_data" * bool(given))
"""
PID = "write(sql('select pg_backend_pid()'))"
KEPT = json.dumps({"CONN_MAX_AGE": 600})
in_a_worker = pytest.mark.parametrize("tasks", ["worker"], indirect=True)


def test_next_task_gets_the_session_without_settings_temporary_tables_locks_or_a_role(tasks):
    for source in (LOOKS, LEAVES, LOOKS):
        tasks.add("plain", source)
    tasks.add("plain", LEAVES, role=True), tasks.add("plain", LOOKS)

    assert tasks.run(DATABASE=KEPT) == 5 * ["SUCCEEDED"]

    before, after, after_role = map(json.loads, tasks.rows())
    assert (after, after_role[1:]) == (before, before[1:])


def test_next_task_is_not_harmed_by_an_open_transaction_or_a_session_that_was_cut(tasks):
    other = "__import__('psycopg').connect(**connection.get_connection_params())"
    cut = f"{other}.execute('select pg_terminate_backend(%s, 5000)', [sql('select pg_backend_pid()')])"
    for source in (
        "sql('begin'); write('uncommitted'); 1 / 0",
        "write('a')",
        cut,
        "write('b')",
    ):
        tasks.add("plain", source)

    assert (tasks.run(DATABASE=KEPT), tasks.rows()) == (["DEAD", *3 * ["SUCCEEDED"]], ["a", "b"])


# The session is cut just after it has answered the reset.
CUT_AFTER_RESET = """
import psycopg, tailcar._libpq
tailcar._libpq.FRESH_SECONDS = 600
def end_job(driver=pipeline._driver, psycopg=psycopg, pid=sql('select pg_backend_pid()')):
    del driver._end_job
    driver._end_job()
    psycopg.connect(os.environ["DATABASE_URL"]).execute('select pg_terminate_backend(%s, 5000)', [pid])
pipeline._driver._end_job = end_job
"""


@in_a_worker
@pytest.mark.parametrize("name", ["plain", "atomic"])
def test_session_that_was_cut_a_moment_ago_costs_no_attempt(tasks, outbox, name):
    tasks.add(name, CUT_AFTER_RESET)
    tasks.add(name, "write('once')", attempts=2)

    assert (tasks.run(DATABASE=KEPT), tasks.rows()) == (2 * ["SUCCEEDED"], ["once"])
    assert outbox.value("select sum(attempt_count) from tailcar_outbox.jobs") == 2 and "(blocked)" not in tasks.log()


@in_a_worker
@pytest.mark.parametrize("name", ["plain", "atomic"])
def test_by_default_each_task_has_a_session_of_its_own(tasks, name):
    for _ in range(4):
        tasks.add(name, PID)

    assert (tasks.run("--processes=1"), len(set(tasks.rows()))) == (4 * ["SUCCEEDED"], 4)
