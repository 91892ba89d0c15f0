"""What can and what cannot fail a task, in a worker and in Lambda."""

STAGE = """
sql("create temporary table staging ()")
write(sql("select current_setting('app.tenant', true)"))
sql("set app.tenant = 'acme'")
"""
OUTLAST_TIMEOUT = """
import signal, time
while signal.getitimer(signal.ITIMER_REAL)[0]:
    time.sleep(0.02)
"""
# As the start of Playwright's synchronous API does.
LEAVE_LOOP = "import asyncio; asyncio._set_running_loop(asyncio.new_event_loop())"


def test_task_inherits_nothing_from_the_one_before(tasks):
    for name in ("plain", "atomic", "plain"):
        tasks.add(name, STAGE)

    assert (tasks.run(), tasks.rows()) == (["SUCCEEDED"] * 3, ["None"] * 3)


def test_task_that_has_returned_succeeds_whatever_follows(tasks):
    for name in ("plain", "atomic"):
        tasks.add(name, "write('once'); given['items'].append(object())", items=[])
        tasks.add(name, "write('once')", in_receiver="raise SystemExit")
        tasks.add(name, "write('once')", in_receiver="sql('select 1 / 0')")
    tasks.add("plain", "write('once'); sql('set session authorization pg_monitor')")
    tasks.add("timed", in_receiver=OUTLAST_TIMEOUT)

    assert (tasks.run(), tasks.rows()) == (["SUCCEEDED"] * 8, ["once"] * 7)
    assert "had already returned, so this error does not affect its outcome: it was stopped" in tasks.log()


def test_task_that_commits_by_hand_succeeds_only_with_its_rows(tasks):
    for body in (
        "write('forgotten')",
        "write('first'); connection.commit(); write('forgotten')",
        "write('second'); connection.commit(); sql('select count(*) from (select from effect for update) as locked')",
        "write('discarded'); connection.rollback()",
    ):
        tasks.add("plain", f"connection.set_autocommit(False); {body}")
    tasks.add("plain", "write('next')")

    assert (tasks.run(), tasks.rows()) == (["DEAD"] * 2 + ["SUCCEEDED"] * 3, ["first", "second", "next"])
    assert "returned without a commit" in tasks.log()


def test_atomic_task_cannot_reconnect(tasks):
    for before in ("connection.close()", "pass"):
        tasks.add("atomic", f"{before}; connection.connect(); write('outside')")
    tasks.add("atomic", "connection.connection = None; write('outside')")
    tasks.add("plain", "connection.close(); connection.connect(); write('plain')")

    assert (tasks.run(), tasks.rows()) == (["DEAD", "DEAD", "DEAD", "SUCCEEDED"], ["plain"])
    assert "must not reconnect" in tasks.log()


def test_atomic_tasks_run_beside_an_event_loop_that_was_left_running(tasks):
    tasks.add("plain", LEAVE_LOOP)
    tasks.add("atomic", "write('undone'); 1 / 0")
    tasks.add("atomic", "write('stops'); import asyncio; asyncio._set_running_loop(None)")
    tasks.add("atomic", f"write('starts'); {LEAVE_LOOP}")

    assert tasks.run(DJANGO_ALLOW_ASYNC_UNSAFE="1") == ["SUCCEEDED", "DEAD", "SUCCEEDED", "SUCCEEDED"]
    assert tasks.rows() == ["stops", "starts"] and "is done, but" not in tasks.log()


