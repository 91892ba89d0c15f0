"""Undo jobs, and what they share with failure jobs. django_result_cases.py has those of tasks."""

import os
import subprocess
from dataclasses import dataclass, field, make_dataclass
from datetime import date, datetime, timezone

import pytest
import tailcar
from hosts import DUE
from pydantic import BaseModel, ConfigDict, Field, create_model, field_serializer, model_validator
from subject import Work, until
from tailcar import Continue, JobType
from tailcar._kit import DECLARE, declarations

ORDER, REFUND = JobType("order", Work, destination="work", checkpoint=date), JobType("refund", Work, destination="work")
CHARGED = date(2030, 1, 1)

# An order is charged, and then waits or cannot be shipped. Its undo job starts, but gets no further until the file `fixed` exists.
SOURCE = """
import datetime, os, pathlib, tailcar
from drivers import Work

pipeline = tailcar.Pipeline()
order = tailcar.JobType("order", Work, destination="work", checkpoint=datetime.date)
refund = tailcar.JobType("refund", Work, destination="work")
pipeline.undo(order, refund)

def write(job, db, what):
    db.execute("insert into effect (job_id) values (%s)", [f"{job.payload.name}: {what}"])

@pipeline.transaction(order)
def fulfil(job, db):
    write(job, db, "ship" if job.checkpoint else "charge")
    if not job.checkpoint:
        return tailcar.Continue(datetime.date(2030, 1, 1), sleep=datetime.timedelta(1) if job.key == "waits" else None)
    if not os.path.exists("fixed"):
        raise tailcar.Permanent("NO_CARRIER")

@pipeline.transaction(refund)
def undo(job, db):
    pathlib.Path(job.payload.name).touch()
    if not os.path.exists("fixed"):
        raise tailcar.Later(after=datetime.timedelta(1))
    write(job, db, f"refund of {job.death.checkpoint.year} after {job.death.reason}")
"""


@pytest.mark.parametrize("host", ["worker", "lambda"], indirect=True)
def test_job_whose_undo_job_has_started_never_runs_again(outbox, host, tmp_path):
    dies, _ = (ORDER.enqueue(outbox.db, Work(key), key=key) for key in ("dies", "waits"))
    if host.name == "lambda":
        # In a stack the migrator registers the job types.
        exec(SOURCE, names := {"__name__": "jobs"})
        outbox.db.execute(DECLARE, [declarations(names["pipeline"])])
    host.start(SOURCE, STAYS="1")
    until(lambda: ORDER.state(outbox.db, "waits") == "waiting")
    ORDER.cancel(outbox.db, "waits")
    until(lambda: (tmp_path / "dies").exists() and (tmp_path / "waits").exists())

    rescheduling = ORDER.reschedule(outbox.db, "waits", datetime.now(timezone.utc))
    command, environment = ["tailcar", "redrive", dies.id, "--why=test", "--yes"], os.environ | {"DATABASE_URL": outbox.url}
    redrive = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    (tmp_path / "fixed").touch()
    # The stand-in for Lambda ends snoozes itself, and would not deliver a job again that this has locked.
    wake = "select" if host.name == "lambda" else DUE.replace("= now()", "= now(), send_at = now()")
    until(lambda: outbox.db.execute(wake) and not outbox.value("select count(*) from tailcar_outbox.outbox"))

    assert rescheduling == "too_late" and "undo" in redrive.stdout + redrive.stderr
    assert sorted(outbox.rows()) == [
        *("dies: charge", "dies: refund of 2030 after NO_CARRIER"),
        *("waits: charge", "waits: refund of 2030 after CANCELLED"),
    ]


@pytest.mark.slow
@pytest.mark.parametrize("host", ["worker"], indirect=True)
def test_type_with_an_undo_job_and_a_failure_job_does_not_start(host):
    assert host.start(f"{SOURCE}pipeline.on_failure(order, refund)").wait(60) != 0
    assert "job type order already has the undo job refund" in host.log()


class Shop:
    """Each original commits the checkpoint that `checkpoints` has for it, and then dies. All share one follower."""

    def __init__(self, tailcar_jobs, outbox, checkpoints, declare="undo"):
        self.is_fixed, self.seen, pipeline = False, [], tailcar.Pipeline()
        for job_type, checkpoint in checkpoints.items():
            getattr(pipeline, declare)(job_type, REFUND)
            pipeline.external(job_type)(lambda job, checkpoint=checkpoint: self._fulfil(job, checkpoint))
        pipeline.external(REFUND)(lambda job: job.payload.name == "incurious" or self.seen.append(job.death.checkpoint))
        self.kit = tailcar_jobs(pipeline, outbox.url)

    def _fulfil(self, job, checkpoint):
        if not job.step and job.payload.name != "no step":
            return Continue(checkpoint)
        if not self.is_fixed:
            raise tailcar.Permanent("NO_CARRIER")


@pytest.mark.parametrize(("declare", "redriven"), [("undo", []), ("on_failure", ["succeeded", "succeeded"])])
def test_follower_reads_the_checkpoint_despite_a_crash_and_only_an_undo_job_is_final(tailcar_jobs, outbox, declare, redriven):
    shop = Shop(tailcar_jobs, outbox, {ORDER: CHARGED}, declare)
    shop.kit.run(ORDER, Work()), shop.kit.run(ORDER, Work("no step"))

    shop.kit.run_queued(crashes=True)
    shop.is_fixed = True

    assert (shop.seen, [each.state for each in shop.kit.redrive()]) == ([CHARGED, CHARGED, None, None], redriven)


def test_redrive_withdraws_an_undo_job_that_has_not_started(tailcar_jobs, outbox):
    shop = Shop(tailcar_jobs, outbox, {ORDER: CHARGED})
    shop.kit.run(ORDER, Work(), key="a")
    shop.is_fixed = True

    shop.kit.redrive()

    assert (ORDER.state(outbox.db, "a"), shop.seen) == ("succeeded", [])


def test_shared_follower_gets_each_checkpoint_as_the_type_of_its_original(tailcar_jobs, outbox):
    counts, names = JobType("counts", Work, checkpoint=int), JobType("names", Work, checkpoint=str)
    shop = Shop(tailcar_jobs, outbox, {ORDER: CHARGED, counts: 17, names: "ada"})
    for job_type, name in ((counts, ""), (names, ""), (ORDER, ""), (ORDER, "incurious")):
        shop.kit.run(job_type, Work(name))

    outcomes = shop.kit.run_queued()

    assert (shop.seen, [each.state for each in outcomes]) == ([17, "ada", CHARGED], ["succeeded"] * 4)


@dataclass
class Order:
    id: int


class Filled(BaseModel):
    reason: str

    @model_validator(mode="before")
    @classmethod
    def fill(cls, fields):
        return {"reason": "none"} | fields


class Serialised(BaseModel):
    id: float

    @field_serializer("id")
    def as_integer(self, value):
        return int(value)


class Open(BaseModel):
    model_config = ConfigDict(extra="allow")


class Coercing(BaseModel):
    model_config = ConfigDict(coerce_numbers_to_str=True)
    id: str


def plain(*fields):
    return make_dataclass("Plain", fields)


class Closed(BaseModel):
    model_config = ConfigDict(extra="forbid")
    id: int


@pytest.mark.parametrize(
    ("original", "reader", "words"),
    [
        (Closed, plain(("order_id", int)), "requires the field order_id, which Closed forbids"),
        (Closed, create_model("Model", id=(int, ...), reason=(str, ...)), "requires the field reason"),
        (Order, plain(("id", bool)), "id is a number in Order, but a boolean in Plain"),
        (Order, create_model("Model", id=(str, ...)), "but a string in Model"),
    ],
)
@pytest.mark.parametrize("declare", ["undo", "on_failure"])
def test_follower_that_could_never_read_its_originals_payload_is_refused(original, reader, words, declare):
    with pytest.raises(TypeError, match=f"refund jobs get the payload of order jobs.*{words}"):
        getattr(tailcar.Pipeline(), declare)(JobType("order", original), JobType("refund", reader))


@pytest.mark.parametrize(
    ("original", "reader", "payload"),
    [
        (Order, plain(("id", int), ("reason", str)), '{"id": 17, "reason": "late"}'),
        (create_model("Lax", id=(int, ...)), plain(("id", str)), '{"id": "17"}'),
    ],
)
def test_follower_that_can_read_what_an_outside_writer_sends_is_accepted(original, reader, payload):
    original, follower = JobType("order", original), JobType("refund", reader)

    tailcar.Pipeline().on_failure(original, follower)

    assert original._codec.decode(payload).id == int(follower._codec.decode(payload).id) == 17


@pytest.mark.parametrize(
    ("payload", "reader"),
    [
        (Order(17), plain()),
        (Order(17), plain(("id", float), ("reason", str, field(default="")))),
        (Order(17), plain(("id", int | str))),
        (Order(17), Filled),
        (Order(17), Coercing),
        (Order(17), create_model("Aliased", order_id=(int, Field(alias="id")))),
        (plain(("id", str))("17"), create_model("Lax", id=(int, ...))),
        (Serialised(id=17), Order),
        (Open(id=17), Order),
        (create_model("Aliased", order_id=(int, Field(alias="id")))(id=17), Order),
    ],
)
def test_follower_that_can_read_its_originals_payload_is_accepted(payload, reader):
    original, follower = JobType("order", type(payload)), JobType("refund", reader)

    tailcar.Pipeline().undo(original, follower)

    assert isinstance(follower._codec.unpack(*original._codec.pack(payload)), reader)


def test_class_that_refers_to_a_later_one_gets_no_verdict():
    pipeline = tailcar.Pipeline()

    pipeline.undo(JobType("order", Order), JobType("refund", plain(("id", "DefinedLater"))))

    assert pipeline._describe()["failure_jobs"][0]["is_undo"]
