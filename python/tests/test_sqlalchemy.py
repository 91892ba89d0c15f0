"""A handler's session is the service's own, with its routing and its engine's settings, but in the job's transaction."""

import json
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from decimal import Decimal
from functools import partial

import flask
import flask_sqlalchemy
import pytest
import sqlalchemy as sa
import tailcar
from drivers import LIBPQ
from drivers.with_sqlalchemy import Base, Effect
from sqlalchemy.dialects.postgresql import JSONB
from sqlalchemy.ext.horizontal_shard import ShardedSession
from sqlalchemy.orm import Session, scoped_session, sessionmaker
from subject import WORK, Work, fail_once
from tailcar.sqlalchemy import SQLAlchemy

TENANT = {"schema_translate_map": {None: "tenant"}}
COUNTS = "select array[(select count(*) from public.effect), (select count(*) from tenant.effect)]"


def url_of(url):
    return sa.make_url(url).set(drivername=f"postgresql+{LIBPQ}")


def engine_for(url, **options):
    return sa.create_engine(url_of(url), poolclass=sa.NullPool, **options)


def handling(sessions, handler, **options):
    pipeline = tailcar.Pipeline(SQLAlchemy(sessions))
    pipeline.transaction(WORK, **options)(handler)
    return pipeline


def routing(choose):
    class Routing(Session):
        def get_bind(self, mapper=None, clause=None):
            return choose(self, clause)

    return sessionmaker(class_=Routing)


def commit_and_fail_once(job, session):
    session.add(Effect(job_id=job.id))
    session.commit()
    fail_once(job)


def twice(outbox, pipeline):
    job = outbox.retry(pipeline, outbox.run(pipeline))
    assert (job.status, job.attempt_count) == ("SUCCEEDED", 2), job.last_error
    return job


def seen_by_handler(outbox, sessions, statement, **options):
    seen = []
    job = outbox.run(handling(sessions, lambda _, session: seen.append(session.scalar(statement)), **options))
    assert job.status == "SUCCEEDED", job.last_error
    return seen[0]


@pytest.fixture
def shop(outbox):
    app = flask.Flask("shop")
    app.config |= {"SQLALCHEMY_DATABASE_URI": url_of(outbox.url), "SQLALCHEMY_ENGINE_OPTIONS": {"poolclass": sa.NullPool}}
    return app, flask_sqlalchemy.SQLAlchemy(app)


@pytest.mark.parametrize("scoped", [False, True])
def test_flask_s_session_writes_once_in_each_job(outbox, shop, scoped):
    app, db = shop
    pipeline = handling(db.session if scoped else db.session.session_factory, commit_and_fail_once)

    with app.app_context():
        assert [twice(outbox, pipeline).effects for _ in range(2)] == [1, 1]


def test_flask_s_session_is_the_jobs_in_a_context_that_the_handler_enters(outbox, shop):
    app, db = shop

    def handle(job, session):
        session.add(Effect(job_id=job.id))
        with app.app_context():
            db.session.add(Effect(job_id=job.id))
        with app.app_context():
            commit_and_fail_once(job, db.session)

    assert twice(outbox, handling(db.session, handle)).effects == 3


def test_scoped_session_is_the_services_own_again_after_a_job(outbox):
    scoped = scoped_session(sessionmaker(engine_for(outbox.url)))
    own = scoped()

    def handle(job, _):
        scoped.add(Effect(job_id=job.id))
        scoped.rollback()
        scoped.remove()
        commit_and_fail_once(job, scoped)

    assert twice(outbox, handling(scoped, handle)).effects == 1
    assert scoped() is own


@pytest.mark.parametrize("difference", ["host", "user", "unreachable", "name"])
def test_engine_that_is_not_provably_another_database_gets_the_jobs_connection(outbox, difference):
    url = url_of(outbox.url)
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        engine = {
            "host": engine_for(url.set(host="localhost")),
            "user": engine_for(url.set(host="localhost", username="nobody")),
            "unreachable": engine_for(url.set(port=unused.getsockname()[1])),
            # As a pooler's alias.
            "name": engine_for(url.set(database="alias"), connect_args={"dbname": url.database}),
        }[difference]

        assert twice(outbox, handling(routing(lambda *_: engine), commit_and_fail_once)).effects == 1


@pytest.mark.parametrize("kind", ["postgresql", "sqlite"])
def test_engine_of_another_database_keeps_its_rows_and_the_fixture_shows_them_twice(
    outbox, tailcar_jobs, empty_url, tmp_path, kind
):
    other = engine_for(empty_url) if kind == "postgresql" else sa.create_engine(f"sqlite:///{tmp_path}/other")
    Base.metadata.create_all(other)
    pipeline = handling(routing(lambda *_: other), lambda job, session: session.add(Effect(job_id=job.id)))

    assert tailcar_jobs(pipeline, outbox.url).crash_and_retry(WORK, Work()).state == "succeeded"

    with other.connect() as db:
        assert (db.scalar(sa.select(sa.func.count(Effect.id))), outbox.value(COUNTS)) == (2, [0, 0])


def test_rows_for_another_database_that_is_away_do_not_go_to_the_jobs(outbox):
    other = engine_for(url_of(outbox.url).set(database="missing"))

    job = outbox.run(handling(routing(lambda *_: other), lambda job, session: session.add(Effect(job_id=job.id))))

    assert (job.status, job.attempt_count, job.effects) == ("RETRY", 1, 0)


@pytest.mark.parametrize("argument", ["bind", "binds"])
def test_sessionmakers_own_engines_are_replaced_whatever_their_database(outbox, empty_url, argument):
    other = engine_for(empty_url)
    sessions = sessionmaker(other) if argument == "bind" else sessionmaker(binds={Effect: other})

    assert twice(outbox, handling(sessions, commit_and_fail_once)).effects == 1


def test_second_engine_that_does_not_answer_can_be_read_but_takes_no_rows(outbox):
    main, silent = engine_for(outbox.url), engine_for(url_of(outbox.url).set(host="localhost", username="nobody"))

    def handle(job, session):
        session.info["engine"] = silent
        session.scalar(sa.select(Effect))
        if job.key:
            session.add(Effect(job_id=job.id))

    pipeline = handling(routing(lambda session, _: session.info.get("engine", main)), handle)

    assert [outbox.run(pipeline, name).status for name in ("", "writes")] == ["SUCCEEDED", "RETRY"]


def test_listener_of_the_last_flush_finds_the_jobs_session_in_the_scope(outbox):
    scoped = scoped_session(sessionmaker(engine_for(outbox.url)))
    sa.event.listen(scoped, "before_flush", lambda *_: scoped.add(Effect(job_id="audit")))

    outbox.run(handling(scoped, lambda job, session: session.add(Effect(job_id=job.id))))

    assert outbox.value(COUNTS) == [2, 0]


def test_factory_may_be_a_context_manager_that_runs_statements(outbox):
    engine, logins = engine_for(outbox.url, isolation_level="SERIALIZABLE"), []
    sa.event.listen(
        engine,
        "connect",
        lambda raw, _: logins.append(raw.info.get_parameters()["application_name"] if LIBPQ == "psycopg" else "tailcar"),
    )

    @contextmanager
    def sessions(**options):
        with sessionmaker(engine)(**options) as session:
            session.execute(sa.text("set local search_path = tenant"))
            yield session
            session.add(Effect(job_id="last"))
            session.commit()

    assert seen_by_handler(outbox, sessions, sa.text("show transaction_isolation")) == "serializable"
    assert (outbox.value(COUNTS), set(logins)) == ([0, 1], {"tailcar"})


def test_statement_that_names_its_engine_is_part_of_the_job(outbox):
    engine = engine_for(outbox.url)

    def handle(job, session):
        insert = sa.insert(Effect).values(job_id=job.id)
        session.execute(insert, bind_arguments={"bind": engine})
        session.connection(bind_arguments={"bind": engine}).execute(insert)
        commit_and_fail_once(job, session)

    assert twice(outbox, handling(Session, handle)).effects == 3


@pytest.mark.parametrize("by", [{"execution_options": TENANT}, {"connect_args": {"options": "-csearch_path=tenant"}}])
def test_shards_in_schemas_commit_and_roll_back_together(outbox, by):
    shards = {"public": engine_for(outbox.url), "tenant": engine_for(outbox.url, **by)}
    choosers = {"shard_chooser": lambda _, row, **__: row.job_id, "identity_chooser": list, "execute_chooser": list}

    def handle(job, session):
        for end in 5 * ["commit", "rollback"]:
            session.add(Effect(job_id="tenant"))
            with session.begin_nested():
                session.add_all([Effect(job_id="public"), Effect(job_id="tenant")])
            getattr(session, end)()
        fail_once(job)

    twice(outbox, handling(sessionmaker(class_=ShardedSession, shards=shards, **choosers), handle))

    assert outbox.value(COUNTS) == [5, 10]


@pytest.mark.parametrize("has_binds", [False, True])
def test_options_that_a_handler_gives_its_connection_end_with_its_job(outbox, has_binds):
    binds = {Base: engine_for(outbox.url, isolation_level="SERIALIZABLE")} if has_binds else None

    def handle(job, session):
        if job.payload.name:
            session.connection(execution_options=TENANT)
        session.add(Effect(job_id=job.id))

    outbox.deliver(handling(sessionmaker(binds=binds), handle), outbox.add("tenant"), outbox.add())

    assert outbox.value(COUNTS) == [1, 1]


FACTORIES = {
    "bind": sessionmaker,
    "binds": lambda engine: sessionmaker(binds={Base: engine}),
    "routing": lambda engine: routing(lambda *_: engine),
    "function": lambda engine: lambda **options: sessionmaker(engine)(info={}, **options),
}


@pytest.mark.parametrize("factory", FACTORIES)
def test_engine_s_level_schema_and_serializers_apply(outbox, factory):
    serializers = {
        "json_serializer": partial(json.dumps, default=float),
        "json_deserializer": partial(json.loads, parse_float=Decimal),
    }
    engine, seen = engine_for(outbox.url, **serializers).execution_options(isolation_level="SERIALIZABLE", **TENANT), []

    def handle(job, session):
        session.add(Effect(job_id=job.id))
        columns = sa.func.current_setting("transaction_isolation"), sa.cast([Decimal("0.1")], JSONB)
        seen.extend(session.execute(sa.select(*columns).select_from(Effect)).one())

    assert outbox.run(handling(FACTORIES[factory](engine), handle)).last_error is None

    assert (seen, outbox.value(COUNTS)) == (["serializable", [Decimal("0.1")]], [0, 1])


@pytest.mark.parametrize(
    ("of_engine", "of_handler", "level"),
    [
        ({"isolation_level": "REPEATABLE_READ"}, None, "repeatable read"),
        ({"connect_args": {"options": r"-c default_transaction_isolation=repeatable\ read"}}, None, "repeatable read"),
        ({"isolation_level": "SERIALIZABLE"}, "read committed", "read committed"),
        ({"isolation_level": "AUTOCOMMIT"}, None, "read committed"),
    ],
)
def test_level_is_the_handlers_or_else_the_engines(outbox, of_engine, of_handler, level):
    sessions = sessionmaker(engine_for(outbox.url, **of_engine))

    assert seen_by_handler(outbox, sessions, sa.text("show transaction_isolation"), isolation=of_handler) == level


@pytest.mark.parametrize("asker", ["router", "connection"])
def test_level_that_is_asked_for_late_starts_the_job_again_at_that_level(outbox, asker):
    strict, lax, seen = engine_for(outbox.url, isolation_level="SERIALIZABLE"), engine_for(outbox.url), []

    def handle(_, session):
        session.info["strict"] = asker == "router"
        connection = session.connection(execution_options={"isolation_level": "SERIALIZABLE"} if asker == "connection" else None)
        seen.append(connection.scalar(sa.text("show transaction_isolation")))

    pipeline = handling(routing(lambda session, _: strict if session.info.get("strict") else lax), handle)
    job = outbox.retry(pipeline, outbox.run(pipeline))

    assert (job.status, job.attempt_count, seen) == ("SUCCEEDED", 1, ["serializable"])


def test_serializable_jobs_that_run_together_lose_no_update(outbox):
    outbox.db.execute("insert into effect values (0, '')")
    sessions, both_have_read = sessionmaker(engine_for(outbox.url, isolation_level="SERIALIZABLE")), threading.Barrier(2)

    def handle(_, session):
        account = session.get_one(Effect, 0)
        if not account.job_id:
            both_have_read.wait(30)
        account.job_id += "c"

    with ThreadPoolExecutor(2) as pool:
        jobs = list(pool.map(outbox.run, [handling(sessions, handle) for _ in range(2)]))

    assert [outbox.retry(handling(sessions, handle), job).status for job in jobs] == 2 * ["SUCCEEDED"]
    assert outbox.value("select job_id from effect") == "cc"


@pytest.mark.parametrize("options", [{"isolation_level": "AUTOCOMMIT"}, {"execution_options": {"isolation_level": "AUTOCOMMIT"}}])
def test_engine_s_autocommit_does_not_apply(outbox, options):
    assert twice(outbox, handling(sessionmaker(engine_for(outbox.url, **options)), commit_and_fail_once)).effects == 1


def test_engine_s_login_does_not_apply_and_its_parameters_stay_hidden(outbox):
    sessions = sessionmaker(engine_for(url_of(outbox.url).set(username="nobody")))
    divide = sa.text("select length(:mail) / 0").bindparams(mail="ada@example.com")

    assert seen_by_handler(outbox, sessions, sa.text("select current_user")) == "postgres"
    error = outbox.run(handling(sessions, lambda _, session: session.execute(divide))).last_error
    assert "division by zero" in error
    assert "ada@" not in error


def test_engine_s_listeners_hear_the_handlers_statements(outbox):
    engine, heard = engine_for(outbox.url), []
    sa.event.listen(engine, "before_cursor_execute", lambda *arguments: heard.append(arguments[2]))

    assert seen_by_handler(outbox, sessionmaker(engine.execution_options(**TENANT)), sa.text("select 17")) == 17
    assert heard.count("select 17") == 1


@pytest.mark.parametrize("event", ["connect", "checkout", "begin"])
def test_listener_that_chooses_the_schema_applies_to_each_job(outbox, event):
    engine = sa.create_engine(url_of(outbox.url))

    @sa.event.listens_for(engine, event)
    def choose_schema(target, *_):
        if event == "begin":
            target.exec_driver_sql("set local search_path = tenant")
        else:
            # This is how SQLAlchemy's manual does it.
            autocommit, target.autocommit = target.autocommit, True
            target.cursor().execute("set search_path = tenant")
            target.autocommit = autocommit

    twice(outbox, handling(sessionmaker(engine), commit_and_fail_once))

    assert outbox.value(COUNTS) == [0, 1]


def test_no_job_is_claimed_if_a_connect_listener_cannot_run_on_the_jobs_connection(outbox):
    engine = engine_for(outbox.url)
    sa.event.listen(engine, "connect", lambda raw, _: raw.run_async(print))
    pipeline, job_id = handling(sessionmaker(engine), commit_and_fail_once), outbox.add()

    with pytest.raises(tailcar.Error, match="connect listener failed"):
        outbox.consumer(pipeline).database.open(patience=0)

    assert (outbox.deliver(pipeline, job_id), outbox.job(job_id).attempt_count) == ([job_id], 0)


def test_second_engine_with_its_own_connect_listener_reads_with_it_and_cannot_write(outbox):
    main, second, seen = engine_for(outbox.url), engine_for(outbox.url), []
    sa.event.listen(second, "connect", lambda raw, _: (raw.cursor().execute("set search_path = tenant"), raw.commit()))

    def handle(job, session):
        session.info["engine"] = second
        seen.append(session.scalar(sa.text("show search_path")))
        session.add(Effect(job_id=job.id))

    job = outbox.run(handling(routing(lambda session, _: session.info.get("engine", main)), handle))

    assert (seen, job.dead_reason, outbox.value(COUNTS)) == (["tenant"], "OUTSIDE_TRANSACTION", [0, 0])


@pytest.mark.parametrize("is_write", [lambda session, _: session._flushing, lambda _, clause: isinstance(clause, sa.Update)])
def test_routing_session_enqueues_where_it_writes(outbox, is_write):
    primary = engine_for(outbox.url)
    replica = primary.execution_options(postgresql_readonly=True)

    with routing(lambda *asked: primary if is_write(*asked) else replica).begin() as session:
        WORK.enqueue(session, Work(), key="routed")

    assert WORK.state(outbox.db, "routed") == "queued"


def test_listener_can_enqueue_a_grouped_job_during_a_flush(outbox):
    with Session(engine_for(outbox.url)) as session, session.begin():
        sa.event.listen(session, "after_flush", lambda *_: WORK.enqueue(session, Work(), key="heard", group="one"))
        session.add(Effect(job_id="first"))

    assert WORK.state(outbox.db, "heard") == "queued"
