"""What docs/django.md says of connections: the next task gets the same session, and inherits nothing."""

import json

import pytest

SESSION = """select json_build_array(
    pg_backend_pid(), nullif(current_setting('app.tenant', true), ''), to_regclass('pg_temp.scratch') is not null,
    (select count(*) from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()),
    current_setting('role'), current_setting('search_path'), current_setting('work_mem'))::text"""
LOOKS = f"write(sql({SESSION!r}))"
# Django does not see what goes through the driver's own cursor, so the session has to be reset.
LEAVES = """
connection.cursor().cursor.execute("set app.tenant = 'acme'; create temporary table scratch (); select pg_advisory_lock(7)")
sql("set work_mem = 77; set search_path = tenant" + "; set role pg_read_all_data" * bool(given))
"""
PID = "write(sql('select pg_backend_pid()'))"
KEPT = json.dumps({"CONN_MAX_AGE": 600})
in_a_worker = pytest.mark.parametrize("tasks", ["worker"], indirect=True)
wherever_kept = pytest.mark.parametrize(
    ("tasks", "database"), [("worker", "{}"), ("worker", KEPT), ("lambda", KEPT)], indirect=["tasks"]
)


@wherever_kept
def test_next_task_gets_the_session_without_settings_temporary_tables_locks_or_a_role(tasks, database):
    for source in (LOOKS, LEAVES, LOOKS):
        tasks.add("plain", source)
    tasks.add("plain", LEAVES, role=True), tasks.add("plain", LOOKS)

    assert tasks.run(DATABASE=database) == 5 * ["SUCCEEDED"]

    before, after, after_role = map(json.loads, tasks.rows())
    assert (after, after_role[1:]) == (before, before[1:])


@wherever_kept
def test_next_task_is_not_harmed_by_an_open_transaction_or_a_session_that_was_cut(tasks, database):
    other = "__import__('psycopg').connect(**connection.get_connection_params())"
    cut = f"{other}.execute('select pg_terminate_backend(%s, 5000)', [sql('select pg_backend_pid()')])"
    for source in (
        "sql('begin'); write('uncommitted'); 1 / 0",
        "write('a')",
        cut,
        "write('b')",
    ):
        tasks.add("plain", source)

    assert (tasks.run(DATABASE=database), tasks.rows()) == (["DEAD", *3 * ["SUCCEEDED"]], ["a", "b"])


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

    assert (tasks.run(), tasks.rows()) == (2 * ["SUCCEEDED"], ["once"])
    assert outbox.value("select sum(attempt_count) from tailcar_outbox.jobs") == 2 and "(blocked)" not in tasks.log()


@in_a_worker
@pytest.mark.parametrize("name", ["plain", "atomic"])
def test_by_default_what_a_reset_would_not_remove_ends_with_the_session(tasks, name):
    look = """write(sql("select (current_setting('app.tenant', true), count(*))::text from pg_prepared_statements"))"""
    for leave in ("PREPARE own as select", "SET LOCAL app.tenant = 1", "select set_config('app.tenant', 'acme', true)"):
        tasks.add(name, f"sql({leave!r})")
        tasks.add(name, look)

    assert (tasks.run(), tasks.rows()) == (6 * ["SUCCEEDED"], 3 * ["(,0)"])


@in_a_worker
def test_by_default_an_isolation_level_of_the_driver_reaches_no_other_task(tasks):
    tasks.add("plain", "connection.ensure_connection(); connection.connection.isolation_level = 4")
    tasks.add("plain", "with django.db.transaction.atomic(): write(sql('show transaction_isolation'))")

    assert (tasks.run(), tasks.rows()) == (2 * ["SUCCEEDED"], ["read committed"])


@in_a_worker
def test_by_default_a_task_that_changes_the_settings_connects_with_them(tasks, outbox):
    tasks.add("plain", "write('public')", attempts=2)
    tasks.add("plain", "connection.settings_dict['OPTIONS']['options'] += ' -c search_path=tenant'; write('own')", attempts=2)

    assert (tasks.run(), tasks.rows()) == (2 * ["SUCCEEDED"], ["public"])
    assert outbox.value("select job_id from tenant.effect") == "own"


RECEIVER = """
def enter(connection, **_):
    connection.cursor().execute(f"set search_path = {os.environ['TENANT']}")
django.db.backends.signals.connection_created.connect(enter, weak=False)
"""


@in_a_worker
def test_by_default_a_receiver_sees_each_tasks_tenant_at_its_first_query(tasks):
    tasks.add("plain", RECEIVER, attempts=2)
    for tenant in ("tenant", "public", "tenant"):
        tasks.add("plain", f"os.environ['TENANT'] = {tenant!r}; write({tenant!r})", attempts=2)

    assert (tasks.run(), tasks.rows()) == (4 * ["SUCCEEDED"], ["public"])


@in_a_worker
def test_by_default_a_process_that_is_forked_before_the_first_query_has_its_own_session(tasks):
    tasks.add("plain", PID)
    tasks.add("plain", f"child = os.fork()\nif child: os.waitpid(child, 0)\n{PID}")

    assert (tasks.run(), len(set(tasks.rows()))) == (2 * ["SUCCEEDED"], 3)


@in_a_worker
@pytest.mark.parametrize(("flags", "database"), [(["--threads=2"], {}), ([], {"CONN_MAX_AGE": 1e-6})], ids=["threads", "brief"])
def test_session_is_not_kept_by_a_thread_or_beyond_a_stated_age(tasks, flags, database):
    for _ in range(4):
        tasks.add("plain", PID)

    assert (tasks.run("--processes=1", *flags, DATABASE=json.dumps(database)), len(set(tasks.rows()))) == (4 * ["SUCCEEDED"], 4)
