"""Background jobs that are enqueued in your transaction, and whose rows commit with their completion.

welcome = tailcar.JobType("welcome", Welcome)
pipeline = tailcar.Pipeline()

@pipeline.external(welcome)
def greet(job: tailcar.Job[Welcome]) -> None: ...

welcome.enqueue(connection, Welcome(user_id=17), key="user:17")
"""

from ._errors import Busy, Conflict, Error, Later, PayloadError, Permanent, SchemaTooOld
from ._events import publish, publish_async
from ._job_type import Enqueued, JobState, JobType
from ._pipeline import Job, Pipeline

__all__ = [
    "Busy",
    "Conflict",
    "Enqueued",
    "Error",
    "Job",
    "JobState",
    "JobType",
    "Later",
    "PayloadError",
    "Permanent",
    "Pipeline",
    "SchemaTooOld",
    "publish",
    "publish_async",
]
