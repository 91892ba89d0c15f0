"""Background jobs that are enqueued in your transaction, and whose rows commit with their completion.

welcome = tailcar.JobType("welcome", Welcome)
pipeline = tailcar.Pipeline()

@pipeline.external(welcome)
def greet(job: tailcar.Job[Welcome]) -> None: ...

welcome.enqueue(connection, Welcome(user_id=17), key="user:17")

The private modules fall into five groups:

- Enqueuing. `_job_type` and `_events` are what a service calls. `_payload` encodes a payload, `_request` builds the statement,
  `_call` runs it on the caller's connection, and `_wake` wakes an on-demand relay.
- Declaring. `_pipeline` collects the handlers (`_handler`), the hook (`_hook`), the `_lifespan` and the limits (`_limits`).
- Running a job. `_runner` calls the handler, within `_transaction` if the handler writes rows. `_fence` guards the connection that
  is lent to the handler, and `_failure` decides what an exception means for the job.
- Hosts, which are the programs that run handlers. `function` is the entry point in Lambda and `_local` in `tailcar run`; both use
  `_batch` and `_consumer`. `_child` is the entry point in `tailcar worker`, and uses `_worker` and `_preload`.
- Connections. `_database` owns a host's connection, and `_login` finds its credentials. `_driver` is the interface that psycopg,
  `sqlalchemy` and `django` implement, and `_libpq` hides the differences between psycopg 3 and psycopg2.
"""

from ._errors import Busy, Conflict, Error, GroupBusy, Later, PayloadError, Permanent, Retry, SchemaTooOld, Uncommitted
from ._events import publish, publish_async
from ._handler import Death, Job
from ._job_type import JobState, JobType
from ._login import connection_parameters
from ._pipeline import Pipeline
from ._received import ReceivedMessage
from ._request import Enqueued, JobRequest, enqueue_all, enqueue_all_async
from ._stop import StopSignal, stop_signal
from ._strays import outside_transaction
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
    "ReceivedMessage",
    "Retry",
    "SchemaTooOld",
    "StopSignal",
    "Uncommitted",
    "connection_parameters",
    "enqueue_all",
    "enqueue_all_async",
    "outside_transaction",
    "publish",
    "publish_async",
    "stop_signal",
    "trace_with",
    "wake",
    "wake_async",
]
