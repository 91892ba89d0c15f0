//! Explains why a *parked* job has not started. Such a job is held back by a limit on concurrency, order or rate until it gets
//! its *turn*, the limit's permission to start.

use chrono::{DateTime, Utc};
use serde::Deserialize;

/// What a job waits for while a limit of its group or destination holds it back, as the SQL function `tailcar_turn_of` reports
/// it.
#[derive(Clone, Debug, Deserialize)]
pub struct Turn {
    waits_for: String,
    /// The id of the job that keeps this job's group from going on, such as an earlier job of a group that runs in order.
    pub holder: Option<String>,
    holder_state: Option<String>,
    pub until: Option<DateTime<Utc>>,
    /// The number of earlier jobs that wait in the same group. Counting stops at 2,000.
    pub ahead: u64,
}

impl Turn {
    pub fn is_held_by_dead_job(&self) -> bool {
        self.holder_state.as_deref() == Some("dead")
    }

    /// The name of the limit that holds the job back, such as `order` or `group_rate`, as the SQL function `tailcar_look` reports
    /// it.
    #[cfg(feature = "_pages")]
    pub(crate) fn rule(&self) -> &str {
        &self.waits_for
    }

    /// Returns a phrase for people that completes the sentence "It waits for …".
    pub fn waits_for(&self) -> &str {
        match self.waits_for.as_str() {
            "pause" => "the end of its group's pause",
            "concurrency" => "a job in its group to finish",
            "order" if self.is_held_by_dead_job() => "an earlier job that is dead",
            "order" => "the retry of an earlier job",
            "quiet" => "its group to go quiet",
            "group_rate" => "its group's rate limit",
            "destination_rate" => "its destination's rate limit",
            "admission" => "the relay or a worker to admit it, unless its destination is paused",
            of_later_release => of_later_release,
        }
    }
}
