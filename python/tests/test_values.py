"""Results and checkpoints arrive as they were returned, in each host and in the test kit."""

import runpy

import pytest
from hosts import HOSTS, Host
from subject import Work

pytestmark = pytest.mark.slow
SERVICE = """
from typing import Any
import pydantic, tailcar
from subject import Work

class Patch(pydantic.BaseModel):
    name: str | None = None
    email: str | None = None
    phone: str | None = None

PATCH = Patch(name="a", phone=None)
VALUES = {"large": (Any, {"a": [1e22, 2.0, 2**70]}), "patch": (Patch, PATCH), "patches": (dict[int, list[Patch]], {17: [PATCH]})}
pipeline, TYPES = tailcar.Pipeline(), {}

def show(value):
    return repr(pydantic.TypeAdapter(Any).dump_python(value, exclude_unset=True))

def handler_of(value):
    def handle(job, *_):
        if job.step == 0:
            return tailcar.Continue(value)
        if show(job.checkpoint) != show(value):
            raise tailcar.Permanent("CHANGED")
        return value
    return handle

for name, (declared, value) in VALUES.items():
    for kind in ("external", "transaction"):
        job_type = tailcar.JobType(f"{kind} {name}", Work, destination="work", result=declared, checkpoint=declared)
        getattr(pipeline, kind)(job_type)(handler_of(value))
        TYPES[job_type] = value
"""


@pytest.mark.parametrize("host", [*HOSTS, "fixture"])
def test_float_stays_a_float_and_an_unset_optional_field_stays_unset(outbox, start, tmp_path, tailcar_jobs, host):
    (tmp_path / "log").touch()
    (tmp_path / "service.py").write_text(SERVICE)
    service = runpy.run_path(tmp_path / "service.py")
    types, show = service["TYPES"], service["show"]
    for job_type in types:
        job_type.enqueue(outbox.db, Work(), key="a")

    if host == "fixture":
        tailcar_jobs(service["pipeline"], outbox.url).run_queued()
    else:
        Host(host, outbox, start, tmp_path).run(SERVICE)

    assert [show(job_type.status(outbox.db, "a").result) for job_type in types] == list(map(show, types.values()))
