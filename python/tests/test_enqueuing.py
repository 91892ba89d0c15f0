"""What a service does with jobs and events, in its own transaction."""

import asyncio
import hashlib
import json
from contextlib import closing, contextmanager, nullcontext
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from typing import Any
from uuid import UUID, uuid4
from zoneinfo import ZoneInfo

import asyncpg
import django.db
import psycopg
import psycopg2.extras
import pydantic
import pytest
import sqlalchemy.orm
import tailcar
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from subject import WORK, Work
from tailcar._connections.login import of_url
from tailcar.django import Django

TOMORROW = datetime.now(timezone.utc) + timedelta(days=1)


class Undo(Exception):
    pass


def url_for(driver, url):
    return url.replace("postgres:", f"postgresql+{driver}:", 1)


def plainly(db):
    return lambda function, *arguments, **options: function(db, *arguments, **options)


@contextmanager
def awaiting(enter):
    """Lets a plain test use an asynchronous transaction, through the `_async` twin of each function."""
    loop = asyncio.new_event_loop()
    transaction = enter()
    db = loop.run_until_complete(anext(transaction))

    def call(function, *arguments, **options):
        twin = getattr(getattr(function, "__self__", tailcar), f"{function.__name__}_async")
        return loop.run_until_complete(twin(db, *arguments, **options))

    try:
        yield call
        loop.run_until_complete(anext(transaction, None))
    finally:
        loop.run_until_complete(transaction.aclose())
        loop.close()


@contextmanager
def with_psycopg(url):
    with psycopg.connect(url, row_factory=psycopg.rows.dict_row, cursor_factory=psycopg.RawCursor) as db:
        yield plainly(db)


def with_async_psycopg(url):
    async def enter():
        async with await psycopg.AsyncConnection.connect(url) as db:
            yield db

    return awaiting(enter)


@contextmanager
def with_psycopg2(url):
    with closing(psycopg2.connect(url, cursor_factory=psycopg2.extras.RealDictCursor)) as db, db:
        yield plainly(db)


def with_asyncpg(url):
    async def enter():
        async with asyncpg.create_pool(url, min_size=1) as pool, pool.acquire() as db, db.transaction():
            for name in ("json", "jsonb"):
                await db.set_type_codec(name, encoder=json.dumps, decoder=json.loads, schema="pg_catalog")
            yield db

    return awaiting(enter)


@contextmanager
def with_session(url):
    engine = sqlalchemy.create_engine(url_for("psycopg2", url), poolclass=sqlalchemy.NullPool)
    db = sqlalchemy.orm.scoped_session(sqlalchemy.orm.sessionmaker(engine))
    with db.begin():
        yield plainly(db)


@contextmanager
def with_core(url):
    with sqlalchemy.create_engine(url_for("psycopg", url), poolclass=sqlalchemy.NullPool).begin() as db:
        yield plainly(db)


def with_async_session(url):
    async def enter():
        async with AsyncSession(create_async_engine(url_for("asyncpg", url), poolclass=sqlalchemy.NullPool)) as db, db.begin():
            yield db

    return awaiting(enter)


@contextmanager
def with_django(url):
    connection = Django()._connect(of_url(url))
    try:
        with django.db.transaction.atomic():
            yield plainly(django.db.connection)
    finally:
        connection.close()


each_way = pytest.mark.parametrize(
    "transaction",
    [with_psycopg, with_async_psycopg, with_psycopg2, with_asyncpg, with_session, with_core, with_async_session, with_django],
)


@each_way
def test_many_jobs_have_the_rows_that_each_has_alone(outbox, transaction):
    aged = tailcar.JobType("aged", Work, destination="work", max_attempts=3, max_age=timedelta(hours=1))
    key, group = '"ü" \\ :a %s\n🚃', '{"it\'s"} 100%'
    rows = """select json_agg(to_jsonb(job) - '{created_at, group_name, turn_group, is_parked, send_at, requested_delay}'::text[])
                from tailcar_outbox.tailcar_job_detail as job where job_type = 'aged'"""
    aged.enqueue(outbox.db, Work(key), key=key, run_at=TOMORROW)
    alone = outbox.value(rows)
    outbox.db.execute("delete from tailcar_outbox.job")

    with transaction(outbox.url) as call:
        job = aged.job(Work(key), key=key, group=group, run_at=TOMORROW)
        enqueued = call(tailcar.enqueue_all, [job, WORK.job(Work()), job, WORK.job(Work())])
        assert call(tailcar.enqueue_all, []) == []
        with pytest.raises(tailcar.Conflict):
            call(aged.enqueue, Work("other"), key=key, group=group)

    assert ([each.is_new for each in enqueued], outbox.value(rows)) == ([True, True, False, True], alone)
    assert outbox.job(enqueued[0].id).group_name == group


@pytest.fixture
def parts_of_three(monkeypatch):
    monkeypatch.setattr("tailcar._enqueuing.request.SLICE_JOBS_MAX", 3)


def written(outbox):
    """The jobs' ids in the order of their messages, and how many statements wrote them."""
    rows = "select array_agg(job_id order by sequence), count(distinct (xmin::text, cmin::text)) from tailcar_outbox.outbox"
    return tuple(outbox.db.execute(rows).fetchone())


@each_way
@pytest.mark.usefixtures("parts_of_three")
def test_large_batch_is_written_in_parts_by_id_and_answered_in_order(outbox, transaction):
    keys = [f'"ü" \\ \n{number}' for number in range(7)]

    with transaction(outbox.url) as call:
        ids = [job.id for job in call(tailcar.enqueue_all, [WORK.job(Work(), key=key) for key in keys])]

    assert [outbox.job(job_id).job_key for job_id in ids] == keys
    assert written(outbox) == (sorted(ids), 3)


@pytest.mark.usefixtures("parts_of_three")
@pytest.mark.parametrize(("keys", "autocommit", "parts"), [([None] * 7, False, 3), ([None] * 7, True, 1), ("abcdefg", False, 1)])
def test_batch_stays_whole_if_parts_would_commit_alone_or_change_the_order_of_a_group(outbox, keys, autocommit, parts):
    with psycopg.connect(outbox.url, autocommit=autocommit) as db:
        jobs = tailcar.enqueue_all(db, [WORK.job(Work(), key=key, group="acme") for key in keys])

    assert written(outbox) == ([job.id for job in jobs], parts)


@each_way
def test_job_and_event_exist_if_and_only_if_the_transaction_commits(outbox, transaction):
    def write(call, name):
        call(WORK.enqueue, Work(name), key=name)
        call(tailcar.publish, "audit.fifo", name, attributes={"kind": "100%"}, ordering_key="a", id=name)

    with pytest.raises(Undo), transaction(outbox.url) as call:
        write(call, "undone")
        raise Undo
    with transaction(outbox.url) as call:
        write(call, "it's :kept %s")
        assert outbox.value("select count(*) from tailcar_outbox.tailcar_messages") == 0

    assert outbox.value("select json_object_agg(job_key, payload) from tailcar_outbox.jobs") == {
        "it's :kept %s": {"name": "it's :kept %s"}
    }
    events = "select json_object_agg(body, attributes) from tailcar_outbox.integration_event"
    assert outbox.value(events) == {"it's :kept %s": {"kind": "100%"}}


@each_way
def test_key_finds_its_job_through_its_life(outbox, transaction):
    brief = tailcar.JobType("brief", Work, destination="mail", max_attempts=3, max_age=timedelta(days=2))
    with transaction(outbox.url) as call:
        assert [call(brief.state, "a"), call(brief.cancel, "a"), call(brief.reschedule, "a", TOMORROW)] == [
            None,
            "unknown",
            "unknown",
        ]
        first = call(brief.enqueue, Work(), key="a", run_at=TOMORROW)
        assert call(brief.enqueue, Work(), key="a", run_at=TOMORROW) == tailcar.Enqueued(first.id, is_new=False)
        with pytest.raises(tailcar.Conflict, match=r"^a \S+ job with key 'a'"):
            call(brief.enqueue, Work("other"), key="a")
        assert not call(brief.enqueue, Work("other"), key="a", ignore_conflict=True).is_new
        assert [call(brief.state, "a"), call(brief.cancel, "a"), call(brief.cancel, "a")] == ["scheduled", "cancelled", "finished"]
        assert [call(brief.reschedule, "a", TOMORROW - timedelta(days=2)), call(brief.state, "a")] == ["rescheduled", "queued"]

    # The id that Rust and SQL give it.
    assert first == tailcar.Enqueued(hashlib.sha256(b'{"job_type":"brief","key":"a"}').hexdigest(), is_new=True)
    job = outbox.job(first.id)
    assert (job.destination, job.max_attempts, job.max_age) == ("mail", 3, timedelta(days=2))


@each_way
def test_database_without_an_outbox_says_what_to_do(empty_url, transaction):
    with pytest.raises(tailcar.SchemaTooOld, match="tailcar migrate"), transaction(empty_url) as call:
        call(WORK.enqueue, Work())


def test_equal_payloads_are_one_job_whatever_the_order_of_their_sets_also_in_the_hour_that_repeats(outbox):
    @dataclass
    class Tagged:
        tags: list[set[int]]
        nested: set[tuple[str, frozenset[int]]]
        at: datetime

    job_type, repeated_hour = tailcar.JobType("tagged", Tagged), datetime(2026, 10, 25, 2, 30, tzinfo=ZoneInfo("Europe/Berlin"))
    # These two collide in a small set, so it keeps the order in which they were added.
    one, other = (set(order) for order in ([0, 8], [8, 0]))
    assert list(one) != list(other)

    payloads = [Tagged([tags], {(name, frozenset(tags)) for name in "xyz"}, repeated_hour) for tags in (one, other)]

    outcomes = [job_type.enqueue(outbox.db, payload, key="a").is_new for payload in payloads]

    assert outcomes == [True, False]


def test_connection_that_would_silently_write_nothing_is_refused(outbox):
    engine = create_async_engine(url_for("asyncpg", outbox.url))
    for db in (AsyncSession(engine), engine, engine.sync_engine, outbox.db.cursor(), outbox.url, None):
        with pytest.raises(TypeError, match="_async"):
            WORK.enqueue(db, Work())
    with pytest.raises(TypeError, match="_async"):
        asyncio.run(WORK.enqueue_async(outbox.db, Work()))


def test_retries_last_a_day_by_default_and_are_derived_as_in_rust():
    def retries(**options):
        described = tailcar.JobType("mail", Work, **options)._describe()
        return described["max_attempts"], described["backoff_cap"]

    assert retries(retry_for=timedelta(hours=6)) == (42, 1350)
    attempts, cap = retries()
    shortest_waits = [min(2 << failed, cap) / 2 for failed in range(attempts - 1)]
    assert sum(shortest_waits[:-1]) < 24 * 3600 <= sum(shortest_waits)


@dataclass
class Line:
    price: Decimal
    weight: float


@dataclass
class Parcel(Line):
    note: str


@dataclass
class Order:
    id: UUID
    placed: datetime
    lines: list[Line]
    number: int
    note: str | None = None


class Profile(pydantic.BaseModel):
    user_id: int = pydantic.Field(alias="userId")
    extra: Any = None
    token: pydantic.SecretStr | None = None


@pytest.mark.parametrize(
    "payload",
    [
        Order(
            uuid4(), TOMORROW, [Line(Decimal("1.10"), weight) for weight in (0.1 + 0.2, 1e22, 5e-324, 1.0)], 2**63 + 1, "\\u0000 😀"
        ),
        Profile(userId=17, extra={"a": [None, True, 1e23, 1.5e300, -1e16], "1e+16": 'say "2e-07\\" 3e+20'}),
    ],
)
def test_handler_gets_the_values_that_were_enqueued(outbox, payload):
    job_type, pipeline, got = tailcar.JobType("work", type(payload)), tailcar.Pipeline(), []
    pipeline.external(job_type)(lambda job: got.append(job.payload))

    outbox.deliver(pipeline, job_type.enqueue(outbox.db, payload).id)

    assert pydantic.TypeAdapter(type(payload)).dump_python(got[0]) == pydantic.TypeAdapter(type(payload)).dump_python(payload)


class Patch(pydantic.BaseModel, extra="forbid"):
    name: str | None = None
    email: str | None = None
    others: list["Patch"] = []


@pytest.mark.parametrize("exclude_unset", [True, False])
@pytest.mark.parametrize("others", [0, 1], ids=["alone", "in a batch"])
def test_unset_fields_arrive_unset_at_any_depth(outbox, exclude_unset, others):
    job_type, pipeline, got = tailcar.JobType("work", Patch, exclude_unset=exclude_unset), tailcar.Pipeline(), []
    pipeline.around(lambda job: nullcontext(got.append(set(job.payload) - Patch.model_fields.keys())))
    pipeline.external(job_type)(lambda job: got.append(job.payload.model_dump(exclude_unset=True)))
    sent = {"name": "Ada", "others": [{"email": None}, {}]}

    enqueued = tailcar.enqueue_all(outbox.db, [job_type.job(Patch(**sent)), *[WORK.job(Work())] * others])

    outbox.deliver(pipeline, enqueued[0].id)

    assert got == [set(), sent]
    assert outbox.job(enqueued[0].id).payload.keys() <= Patch.model_fields.keys()


def test_which_fields_were_set_does_not_make_a_repeat_conflict(outbox):
    job_type = tailcar.JobType("work", Patch)
    job_type.enqueue(outbox.db, Patch(name="Ada", email=None, others=[]), key="ada")

    assert not job_type.enqueue(outbox.db, Patch(name="Ada"), key="ada").is_new


@pytest.mark.parametrize(
    ("payload", "cause"),
    [
        (Line(Decimal(1), float("nan")), "cannot be stored as"),
        (Order(uuid4(), TOMORROW, [Parcel(Decimal(1), 1.0, "fragile")], 1), "a different value for lines"),
        (Profile(userId=1, extra=[1e300] * 4000), "exceeds 1 MiB"),
        (Line(Decimal(1), "heavy"), "weight"),
        (Work("a\0"), "NUL"),
        (Work("\ud800"), "cannot be stored as"),
        (Work("я" * 2**19), r"\(10485\d\d bytes\); store the data elsewhere"),
        (Profile(userId=1, token="secret"), "a different value for token"),
        (Profile(userId=1, extra=TOMORROW), "a different value for extra"),
        (Profile(userId=1, extra=object()), "cannot be stored as"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_payload_that_would_not_arrive_is_refused_and_the_transaction_goes_on(outbox, payload, cause):
    with outbox.db.transaction():
        with pytest.raises(tailcar.PayloadError, match=cause):
            tailcar.JobType("work", type(payload)).enqueue(outbox.db, payload)
        WORK.enqueue(outbox.db, Work())

    assert outbox.value("select count(*) from tailcar_outbox.job") == 1


@pytest.mark.parametrize(
    ("mistake", "cause"),
    [
        (lambda db: WORK.enqueue(db, {"name": "a"}), "of type Work, got dict"),
        (lambda db: WORK.enqueue(db, Work(), key=17), "key must be a string"),
        (lambda db: WORK.enqueue(db, Work(), run_at=datetime(2030, 1, 1)), "timezone-aware"),
        (lambda db: tailcar.publish(db, "audit", {"a": 1}), "must be a string"),
        (lambda _: tailcar.JobType("shop.mail", Work), "a valid SQS queue name"),
        (lambda _: tailcar.JobType("work", dict), "dataclass"),
        (lambda _: tailcar.JobType("work", Work, retry_for=3600), "timedelta"),
        (lambda _: tailcar.JobType("work", Work, max_attempts=0), "between 1"),
        (lambda _: tailcar.Later(after=30), "timedelta"),
        (lambda _: tailcar.Pipeline().transaction(WORK)(lambda job: None), r"must take \(job, db\)"),
        (lambda _: tailcar.Pipeline().transaction(WORK)(asyncio.sleep), "cannot be async"),
        (lambda _: tailcar.Pipeline().external(print), "JobType"),
        (lambda _: tailcar.Pipeline(Django), "driver must be"),
    ],
)
def test_mistake_is_named_at_once(outbox, mistake, cause):
    with pytest.raises((TypeError, ValueError), match=cause):
        mistake(outbox.db)


@each_way
@pytest.mark.parametrize("group", [None, "acme"])
def test_key_refuses_a_different_request_and_says_what_to_call(outbox, transaction, group):
    with transaction(outbox.url) as call:
        request = {"key": "a", "group": group, "run_at": TOMORROW}
        first = call(WORK.enqueue, Work(), **request)
        assert not call(WORK.enqueue, Work(), **request).is_new

        for change, problem in [({"run_at": None}, "another time: call reschedule"), ({"group": "other"}, "another group")]:
            with pytest.raises(tailcar.Conflict, match=f"{problem}.*ignore_conflict"):
                call(WORK.enqueue, Work(), **request | change)
            assert call(WORK.enqueue, Work(), **request | change, ignore_conflict=True) == tailcar.Enqueued(first.id, is_new=False)
        call(WORK.cancel, "a")
        with pytest.raises(tailcar.Conflict, match="was cancelled: call reschedule"):
            call(WORK.enqueue, Work(), **request)


def test_empty_key_is_refused():
    with pytest.raises(ValueError, match="key is empty"):
        WORK.job(Work(), key="", ignore_conflict=True)


def test_connection_that_a_tracer_has_wrapped_enqueues(outbox):
    class Traced:
        __class__ = psycopg.Connection

        def __getattr__(self, name):
            return getattr(outbox.db, name)

    assert WORK.enqueue(Traced(), Work()).is_new
