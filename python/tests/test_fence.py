"""What a handler writes through what it was lent commits with its job or not at all, however late and from whichever thread."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import psycopg
import psycopg2.extras
import psycopg2.sql
import pytest
import tailcar
from drivers import LIBPQ
from subject import DRIVERS, WORK, Work, fail_once, until

pytestmark = pytest.mark.usefixtures("persistent")

LATE = "insert into effect (job_id) values ('late')"
COUNT_LATE = "select count(*) from effect where job_id = 'late'"
IS_SLEEPING = """select exists (select from pg_stat_activity
                                where datname = current_database() and wait_event = 'PgSleep' and query !~ 'await_work')"""

with_psycopg = pytest.mark.skipif(LIBPQ != "psycopg", reason="for psycopg 3")
with_psycopg2 = pytest.mark.skipif(LIBPQ != "psycopg2", reason="for LIBPQ=psycopg2")


def error_in_thread(function):
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(function).exception()


@pytest.mark.parametrize("ending", ["succeeds", "fails"])
@pytest.mark.parametrize("kept", ["db", "cursor"])
def test_late_thread_writes_neither_by_itself_nor_with_the_next_job(outbox, driver, ending, kept):
    pipeline, late, errors = driver.pipeline(), [], []

    @pipeline.transaction(WORK)
    def handle(job, db):
        if hasattr(db, "inc_thread_sharing"):
            db.inc_thread_sharing()
        driver.write(job, db)
        if late:
            errors.append(error_in_thread(late[0]))
            return
        cursor = driver.cursor(db)
        late.append({"db": lambda: driver.execute(db, LATE), "cursor": lambda: cursor.execute(LATE)}[kept])
        if ending == "fails":
            raise ValueError

    first = outbox.run(pipeline)
    errors.append(error_in_thread(late[0]))
    second = outbox.run(pipeline)

    assert (first.effects, second.status, second.effects) == (int(ending == "succeeds"), "SUCCEEDED", 1)
    assert outbox.value(COUNT_LATE) == 0
    assert [error is not None for error in errors] == [True, True]


@pytest.mark.parametrize("fails", [False, True])
def test_cursor_that_was_made_from_its_class_is_revoked_too(outbox, fails):
    pipeline, cursors = tailcar.Pipeline(), []
    make = psycopg.ClientCursor if LIBPQ == "psycopg" else psycopg2.extras.RealDictCursor
    pipeline.transaction(WORK)(lambda job, db: (cursors.append(make(db)), fails and fail_once(job)))
    outbox.run(pipeline)

    with pytest.raises((psycopg.InterfaceError, psycopg2.InterfaceError)):
        cursors[0].execute(LATE)


def test_threads_that_a_handler_waits_for_write_with_its_job(outbox, driver):
    pipeline = driver.pipeline()

    @pipeline.transaction(WORK)
    def handle(job, db):
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda cursor: cursor.execute(LATE), [driver.cursor(db) for _ in range(4)]))
        fail_once(job)

    assert outbox.retry(pipeline, outbox.run(pipeline)).status == "SUCCEEDED"
    assert outbox.value(COUNT_LATE) == 4


def test_failed_attempt_stops_the_statement_of_its_thread(outbox, driver):
    pipeline = driver.pipeline()
    with ThreadPoolExecutor(1) as pool:

        @pipeline.transaction(WORK)
        def handle(job, db):
            if job.attempt == 1:
                pool.submit(driver.cursor(db).execute, f"set local statement_timeout = 0; {LATE}; select pg_sleep(100)")
                until(lambda: outbox.value(IS_SLEEPING))
                raise ValueError("once")

        job = outbox.run(pipeline)

    assert (job.attempt_count, job.last_error.splitlines()[0]) == (1, "ValueError: once")
    until(lambda: not outbox.value(IS_SLEEPING))
    assert (outbox.retry(pipeline, job).status, outbox.value(COUNT_LATE)) == ("SUCCEEDED", 0)


@pytest.mark.parametrize("end", [lambda cursor: cursor.execute("rollback"), lambda cursor: cursor.connection.rollback()])
def test_nothing_is_written_after_a_handlers_own_rollback(outbox, driver, end):
    pipeline = driver.pipeline()

    @pipeline.transaction(WORK)
    def handle(_, db):
        cursor = driver.cursor(db)
        cursor.execute(LATE)
        end(cursor)
        for sql in ("begin", LATE, "commit"):
            with suppress(Exception):
                cursor.execute(sql)

    assert (outbox.run(pipeline).dead_reason, outbox.value(COUNT_LATE)) == ("TRANSACTION_ENDED", 0)


@pytest.mark.parametrize("method", ["close", "rollback", "commit", "cancel"])
def test_late_call_on_a_connection_does_not_disturb_the_next_job(outbox, method):
    pipeline, lent = tailcar.Pipeline(), []

    @pipeline.transaction(WORK)
    def handle(job, db):
        DRIVERS["psycopg"].write(job, db)
        if lent:
            error_in_thread(getattr(lent[0], method))
        lent.append(db)

    assert [outbox.run(pipeline).effects for _ in range(2)] == [1, 1]


def test_handler_that_closes_the_connection_uses_an_attempt(outbox, driver):
    pipeline = driver.pipeline()

    @pipeline.transaction(WORK)
    def handle(job, db):
        driver.write(job, db)
        if job.attempt == 1:
            driver.cursor(db).connection.close()

    job = outbox.run(pipeline)

    assert (job.status, job.attempt_count, job.effects) == ("RETRY", 1, 0)
    assert outbox.retry(pipeline, job).effects == 1


def test_jobs_that_keep_nothing_share_one_connection(outbox, driver):
    pipeline = driver.pipeline()
    pipeline.transaction(WORK)(driver.write)
    first = outbox.consumer(pipeline).database.connection()

    assert [outbox.run(pipeline).effects for _ in range(5)] == 5 * [1]

    assert outbox.consumer(pipeline).database.connection() is first


@pytest.mark.parametrize("ending", ["succeeds", "fails"])
def test_next_job_has_neither_the_role_nor_the_path_of_a_tenant(outbox, driver, ending):
    pipeline, seen = driver.pipeline(), []

    @pipeline.transaction(WORK)
    def handle(_, db):
        seen.append(driver.value(db, "select current_user || ' in ' || current_schema"))
        driver.execute(db, "set search_path = tenant; set role pg_read_all_data")
        if ending == "fails":
            raise ValueError

    outbox.deliver(pipeline, outbox.add(), outbox.add())

    assert seen == 2 * ["postgres in public"]


def test_job_that_leaves_a_role_without_privileges_succeeds_and_the_next_has_its_own(outbox, driver):
    pipeline, seen = driver.pipeline(), []

    @pipeline.transaction(WORK)
    def handle(_, db):
        seen.append(driver.value(db, "select current_user"))
        driver.execute(db, "set role pg_monitor")

    outbox.deliver(pipeline, outbox.add(), outbox.add())

    assert (seen, outbox.value("select count(*) from tailcar_outbox.job_success")) == (2 * ["postgres"], 2)


def test_handler_gets_the_isolation_level_that_it_asks_for_and_the_next_does_not(outbox, driver):
    pipeline, seen = driver.pipeline(), []
    strict = tailcar.JobType("strict", Work, destination="work")
    for decorator in (pipeline.transaction(strict, isolation="serializable"), pipeline.transaction(WORK)):
        decorator(lambda _, db: seen.append(driver.value(db, "show transaction_isolation")))

    outbox.deliver(pipeline, outbox.add(job_type=strict), outbox.add())

    assert seen == ["serializable", "read committed"]


def test_unknown_isolation_level_is_refused():
    with pytest.raises(ValueError, match="isolation must be one of"):
        tailcar.Pipeline().transaction(WORK, isolation="serializable; commit")(lambda _, db: None)


@with_psycopg
def test_lent_connection_does_all_that_psycopg_s_does(outbox):
    pipeline = tailcar.Pipeline()

    @pipeline.transaction(WORK)
    def handle(job, db):
        assert isinstance(db, psycopg.Connection)
        assert db.execute("select 1").fetchone() == (1,)
        with db.cursor().copy("copy effect (job_id) from stdin") as copy:
            copy.write_row([job.id])
        with db.pipeline(), db.transaction():
            db.cursor().executemany("insert into effect (job_id) values (%s)", [[job.id], [job.id]])
        with db.transaction(force_rollback=True):
            db.execute("delete from effect")
        with db.cursor("named") as cursor:
            assert list(cursor.execute("select id from effect")) == list(db.cursor().stream("select id from effect"))
        next(stream := db.cursor().stream("select id from effect"))
        assert error_in_thread(lambda: list(stream)) is None
        db.row_factory = psycopg.rows.dict_row

    assert [(job.last_error, job.effects) for job in (outbox.run(pipeline), outbox.run(pipeline))] == 2 * [(None, 3)]


@with_psycopg
@pytest.mark.parametrize("ending", ["returns", "fails"])
def test_stream_that_is_left_half_read_does_not_hang_the_consumer(outbox, ending):
    pipeline, streams = tailcar.Pipeline(), []

    @pipeline.transaction(WORK)
    def handle(job, db):
        if job.attempt == 1:
            streams.append(db.cursor().stream("select generate_series(1, 1000000)"))
            next(streams[0])
        if ending == "fails":
            fail_once(job)

    job = outbox.run(pipeline)

    assert (job.status, job.attempt_count) == ("RETRY", 1)
    assert outbox.retry(pipeline, job).status == "SUCCEEDED"


@with_psycopg2
def test_lent_connection_does_all_that_psycopg2_s_does(outbox):
    pipeline = tailcar.Pipeline()

    @pipeline.transaction(WORK)
    def handle(job, db):
        psycopg2.extras.register_uuid(conn_or_curs=db)
        table = psycopg2.sql.Identifier("effect").as_string(db)
        with db.cursor(cursor_factory=psycopg2.extras.RealDictCursor) as cursor:
            insert = f"insert into {table} (job_id) values %s returning job_id"
            assert psycopg2.extras.execute_values(cursor, insert, [[job.id]], fetch=True) == [{"job_id": job.id}]
        with db, db.cursor("named") as cursor:
            cursor.execute("select job_id from effect for update")
            assert list(cursor) == [(job.id,)]
        db.commit()
        fail_once(job)

    job = outbox.retry(pipeline, outbox.run(pipeline))

    assert (job.status, job.effects) == ("SUCCEEDED", 1)
