"""Checks that a service which only enqueues, or runs a worker, compiles without a warning and without AWS."""

from tools.stack.paths import PROJECT
from tools.stack.say import Failed, step

from .outside import service

TESTKIT = f"tailcar-testkit = {{ path = '{PROJECT / 'shared/tailcar-testkit'}', default-features = false }}"
SERVICES: dict[str, tuple[list[str], str, str]] = {
    "only enqueues": ([], "", "pub use tailcar::{JobType, NewEvent, NewJob, Payload, enqueue, enqueue_one, publish};"),
    "runs a worker": (["worker"], TESTKIT, "pub use {tailcar::{Worker, api::Caller, migrate}, tailcar_testkit::HandlerKit};"),
}
"""Features, other dependencies and source."""


def check() -> None:
    for name, (features, dependencies, source) in SERVICES.items():
        with step(f"Checking a service that {name}"), service(features, dependencies) as outside:
            outside.require_accepted(source)
            if unwanted := outside.aws_crates():
                raise Failed(f"a service that {name} must not need {', '.join(unwanted)}")
