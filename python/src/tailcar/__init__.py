"""Background jobs that are enqueued in your transaction, and whose rows commit with their completion.

welcome = tailcar.JobType("welcome", Welcome)
pipeline = tailcar.Pipeline()

@pipeline.external(welcome)
def greet(job: tailcar.Job[Welcome]) -> None: ...

welcome.enqueue(connection, Welcome(user_id=17), key="user:17")
"""

from ._errors import Busy, Conflict, Error, GroupBusy, Later, PayloadError, Permanent, SchemaTooOld
from ._events import publish, publish_async
from ._handler import Death, Job
from ._job_type import JobState, JobType
from ._login import connection_parameters
from ._pipeline import Pipeline
from ._request import Enqueued, JobRequest, enqueue_all, enqueue_all_async
from ._stop import StopSignal, stop_signal
from ._trace import trace_with
from ._wake import wake, wake_async

__all__ = [
    "Busy",
    "Conflict",
    "Death",
    "Enqueued",
    "Error",
    "GroupBusy",
    "Job",
    "JobRequest",
    "JobState",
    "JobType",
    "Later",
    "PayloadError",
    "Permanent",
    "Pipeline",
    "SchemaTooOld",
    "StopSignal",
    "connection_parameters",
    "enqueue_all",
    "enqueue_all_async",
    "publish",
    "publish_async",
    "stop_signal",
    "trace_with",
    "wake",
    "wake_async",
]
