"""What docs/django.md says of `CONN_MAX_AGE`: the next task gets the same session, and inherits nothing."""

import json

SESSION = """select json_build_array(
    pg_backend_pid(), nullif(current_setting('app.tenant', true), ''), to_regclass('pg_temp.scratch') is not null,
    (select count(*) from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()),
    current_setting('role'), current_setting('search_path'))::text"""
LOOKS = f"write(sql({SESSION!r}))"
LEAVES = """
sql("set app.tenant = 'acme'; create temporary table scratch (); select pg_advisory_lock(7)")
sql("set search_path = tenant; set role pg_read_all_data" if given else "set search_path = tenant")
"""
KEPT = json.dumps({"CONN_MAX_AGE": 600})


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
