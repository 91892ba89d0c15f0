"""The compiler answers the usual mistakes briefly, and with what to do.

Only Tailcar's own words and the names of variables are compared, since the rest changes with the compiler.
"""

import json
import subprocess
import tempfile
from pathlib import Path

import pytest

from e2e.support.outside import SERDE_AND_TOKIO, service
from tools.stack.paths import PROJECT

SOURCE = """
#![allow(unused)]
use std::{io, rc::Rc, sync::Arc};
use tailcar::{Job, JobType, Payload, Pipeline, Worker, sqlx::{PgConnection, PgPool}};

#[derive(serde::Serialize, serde::Deserialize)]
struct Welcome;
impl Payload for Welcome {
    const TYPE: JobType = JobType::new("welcome");
}
#[derive(serde::Serialize, serde::Deserialize)]
struct Untyped;

struct Mailer;
impl Mailer {
    async fn send(&self) -> io::Result<()> { Ok(()) }
}

async fn mail(_: Job<Welcome>) -> io::Result<()> { Ok(()) }
async fn mail_with(_: &Mailer, _: Job<Welcome>) -> io::Result<()> { Ok(()) }
async fn credit(_: &mut PgConnection, _: Job<Welcome>) -> io::Result<()> { Ok(()) }
async fn silent(_: Job<Welcome>) {}
async fn locking(_: &mut PgConnection, _: &Job<Welcome>) -> io::Result<()> {
    let counter = std::sync::Mutex::new(0);
    let _guard = counter.lock();
    Mailer.send().await
}

fn start(db: PgPool, jobs: Pipeline, mailer: Mailer, shared: Arc<Mailer>) {
    let _ = EXPRESSION;
}
"""
RIGHT = """
    tokio::spawn(Worker::new(db, || Pipeline::new().external(mail).transaction(credit)
        .external(async move |job: Job<Welcome>| mail_with(&shared, job).await)).run_until(async {}))
"""
ADVICE = {
    "jobs.external(async move |_: Job<Welcome>| mailer.send().await)": "wrap them in an `Arc`",
    "jobs.external(async |_: Job<Welcome>| { let _held = Rc::new(1); Mailer.send().await })": "`_held`",
    "jobs.transaction(locking)": "`_guard`",
    "jobs.external(async |_: Job<Welcome>| Ok::<(), Box<dyn std::error::Error>>(()))": "an error that is `Send + Sync`",
    "tailcar::prepare_and_apply(mail, credit)": "its last argument is what the first step returns",
    "jobs.external(mail_with)": "to pass state to a function",
    "jobs.external(credit)": "use `transaction` to register",
    "jobs.external(silent)": "must return a `Result`",
    "jobs.transaction(mail)": "use `external` to register",
    "jobs.handler(mail)": "add a closure or a function with `.external(…)`",
    "jobs.external(async |_: Job<Untyped>| Mailer.send().await)": "impl Payload for Untyped",
    "Worker::new(db, jobs)": "write `move || Pipeline::new()",
    "Worker::new(db, move || jobs)": "call `Pipeline::new()` inside the function",
}
SPAWNED_RUN = "pub fn start() -> impl Future + Send { tailcar::Pipeline::new().run() }"
LINES_MAX = 50


@pytest.fixture(scope="module")
def outside():
    with service(["worker"], SERDE_AND_TOKIO) as made:
        yield made


def test_program_without_a_mistake_is_accepted(outside):
    outside.require_accepted(SOURCE.replace("EXPRESSION", RIGHT))


@pytest.mark.parametrize("mistake", ADVICE)
def test_mistake_gets_its_advice(outside, mistake):
    assert_advises(ADVICE[mistake], outside.complaints(SOURCE.replace("EXPRESSION", mistake)))


def test_spawned_pipeline_is_told_to_be_a_worker():
    assert_advises("ToSpawnAPipelineUseAWorker", complaints_with_aws(SPAWNED_RUN))


def assert_advises(advice, said):
    assert advice in said, said
    assert len(said.splitlines()) <= LINES_MAX, said


def complaints_with_aws(source: str) -> str:
    """Uses the workspace's own build, since another one of the AWS SDK takes minutes."""
    built = subprocess.check_output(["cargo", "build", "--quiet", "--lib", "--message-format=json"], cwd=PROJECT, text=True)
    crates = [each for each in map(json.loads, built.splitlines()) if "filenames" in each]
    library = next(each["filenames"][-1] for each in crates if each["target"]["name"] == "tailcar")
    folders = {Path(file).parent for each in crates for file in each["filenames"]}
    with tempfile.TemporaryDirectory(prefix="tailcar-") as folder:
        command = ["rustc", "-", "--edition=2024", "--crate-type=lib", "--emit=metadata", f"--out-dir={folder}"]
        command += [f"--extern=tailcar={library}", *(f"-Ldependency={each}" for each in folders)]
        return subprocess.run(command, input=source, cwd=PROJECT, capture_output=True, text=True, check=False).stderr
