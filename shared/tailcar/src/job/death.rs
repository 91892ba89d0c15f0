//! What a failure job is told about the dead job for which it was enqueued. A failure job is one that Tailcar enqueues when
//! another job is given up, if the pipeline asks for that with `on_failure`.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;

use super::JobId;

/// Which job has died, and why. A failure job, which is enqueued to react when another job is given up, gets this from
/// `Job::death`. So does an [undo job](super::Undoable).
///
/// It is a copy from the moment of that death, so it stays the same if the dead job is redriven or deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Death {
    /// The id of the dead job.
    pub job_id: JobId,
    /// A word in capitals, such as `ATTEMPTS_EXHAUSTED`, `EXPIRED`, or the reason of a permanent failure. For an undo job it
    /// may also be `CANCELLED` or `STALE`.
    pub reason: String,
    /// The dead job's last error. A job that has expired before its first attempt has none.
    pub error: Option<String>,
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub(crate) checkpoint: Option<JsonText>,
    /// It tells a Python worker how to read the checkpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    job_type: Option<String>,
}

/// A JSON value as it was written, so that no number in it is rounded.
#[derive(Clone, Debug)]
pub(crate) struct JsonText(pub Box<RawValue>);

impl PartialEq for JsonText {
    fn eq(&self, other: &Self) -> bool {
        self.0.get() == other.0.get()
    }
}

impl Eq for JsonText {}

impl Serialize for JsonText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(serializer)
    }
}

/// `null` is a checkpoint too.
fn present<'de, D: Deserializer<'de>>(field: D) -> Result<Option<JsonText>, D::Error> {
    Box::deserialize(field).map(JsonText).map(Some)
}
