//! Jobs and integration events: their types, and the calls that write them in the caller's transaction.
//!
//! A service usually enqueues through `typed`, where a struct is the job's payload, and `enqueue` is the low-level way. In both
//! cases `payload` validates the payload, and `write` inserts the job together with its outbox event. `cancel`, `reschedule` and
//! `lookup` work on a job that exists already, `publish` writes an integration event, and `stored_schedule` a schedule.
//! `output` declares results and checkpoints, `parent` writes jobs with parts, and `status` reads all of these.
//!
//! The `status` column of a job changes as follows:
//!
//! ```text
//! PENDING ──claim──▶ CLAIMED ──complete──▶ SUCCEEDED
//!    ▲                ▲   │
//!    │              claim │ retry / release
//!    │                └─ RETRY
//!    └──redrive── DEAD ◀── bury or cancel (from any state but SUCCEEDED)
//! ```
//!
//! To *release* a job is to give it back without using an attempt, and to *bury* it is to give it up. A *redrive* is an
//! operator's decision to run it again. If a PENDING job is rescheduled to a later time, only its time changes. Any other
//! reschedule is a cancellation and a redrive in one step. A parent is WAITING before it is PENDING, and a job that has committed a
//! step is PENDING again.

pub mod backoff;
pub(crate) mod bad_write;
mod cancel;
mod conflict;
mod death;
pub mod enqueue;
pub mod error;
#[cfg(feature = "worker")]
pub(crate) mod hint;
pub mod identity;
pub mod job_type;
pub mod limit;
mod lookup;
pub mod message;
mod output;
mod parent;
mod parts;
pub(crate) mod payload;
pub mod publish;
mod reschedule;
pub mod signal;
mod state;
mod status;
mod stored_schedule;
pub mod tick;
mod typed;
mod undo;
pub(crate) mod values;
pub(crate) mod wake;
pub mod window;
pub(crate) mod words;
pub(crate) mod write;

pub use backoff::Backoff;
pub use cancel::{Cancellation, cancel};
pub use conflict::{Conflict, Difference};
pub use death::Death;
pub use enqueue::{Enqueued, NewJob, PAYLOAD_BYTES_MAX, Part, enqueue, enqueue_one};
pub use error::{Error, InvalidJob};
pub use identity::{EventId, Identity, JobId, event_id};
pub use job_type::JobType;
pub use limit::Limit;
pub use lookup::{JobState, job_state};
pub use message::Message;
pub use output::{OUTPUT_BYTES_MAX, Progress, Returns, Steps};
pub use parent::{PartCounts, add_parts, cancel_parts};
pub use payload::read as read_payload;
pub use publish::{NewEvent, publish, publish_traced};
pub use reschedule::{Rescheduling, reschedule};
pub use signal::{Signal, Signalled, signal};
pub use state::{DeadReason, JobStatus};
pub use status::{ListedPart, Status, job_status, list_parts, wait_for_job};
pub use stored_schedule::{InvalidSchedule, ScheduleChange, StoredSchedule};
pub use typed::{EnqueuedJob, JobRequest, Payload, Statement, enqueue_all};
pub use undo::{Undo, Undoable};
pub use wake::wake;
pub use window::WindowRef;
