"""A service which only enqueues, or runs a worker, compiles without a warning and without AWS."""

import pytest

from e2e.support.outside import TESTKIT, service

SERVICES: dict[str, tuple[list[str], str, str]] = {
    "only enqueues": ([], "", "pub use tailcar::{JobType, NewEvent, NewJob, Payload, enqueue, enqueue_one, publish};"),
    "runs a worker": (["worker"], TESTKIT, "pub use {tailcar::{Worker, api::Caller, migrate}, tailcar_testkit::HandlerKit};"),
}
"""Features, other dependencies and source."""


@pytest.mark.parametrize(("features", "dependencies", "source"), SERVICES.values(), ids=SERVICES)
def test_service_needs_no_aws(features, dependencies, source):
    with service(features, dependencies) as outside:
        outside.require_accepted(source)
        assert outside.aws_crates() == []
