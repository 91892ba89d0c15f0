//! The JSON types of an operator's requests and reports. The command, the console and the `OpenAPI` description share these
//! types.
//!
//! A field that is `None` is not serialized, since a stack of an earlier release refuses a field that it does not know.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::job::JobId;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "_pages", derive(utoipa::ToSchema), schema(as = OperatorAction))]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Shows jobs. Only for those who invoke the function directly.
    Inspect,
    /// Dead jobs run again.
    Redrive,
    /// Dead jobs are accepted as dead.
    Dismiss,
    /// Jobs never run, even if they are dead and somebody redrives their cause.
    Cancel,
    /// Unfinished jobs wait no longer.
    RunNow,
    /// No job of a destination starts for a time.
    Pause,
    /// The pause of a destination ends.
    Resume,
}

impl Action {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Inspect => "inspect",
            Self::Redrive => "redrive",
            Self::Dismiss => "dismiss",
            Self::Cancel => "cancel",
            Self::RunNow => "run_now",
            Self::Pause => "pause",
            Self::Resume => "resume",
        }
    }

    /// Returns the outcome under which a report lists the jobs or the destination that this action has changed.
    pub fn done(self) -> Outcome {
        match self {
            Self::Inspect => Outcome::Other,
            Self::Redrive => Outcome::Redriven,
            Self::Dismiss => Outcome::Dismissed,
            Self::Cancel => Outcome::Cancelled,
            Self::RunNow => Outcome::Woken,
            Self::Pause => Outcome::Paused,
            Self::Resume => Outcome::Resumed,
        }
    }

    pub fn is_about_dead_jobs(self) -> bool {
        matches!(self, Self::Redrive | Self::Dismiss)
    }

    pub fn is_about_destination(self) -> bool {
        matches!(self, Self::Pause | Self::Resume)
    }
}

/// An action on jobs names one of `job_ids`, `filter` and `preview`. A pause or resumption names a `destination`.
// Unknown fields are refused: a filter without its misspelt field would select more jobs.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "_pages", derive(utoipa::ToSchema), schema(as = OperatorRequest))]
#[serde(deny_unknown_fields)]
pub struct Request {
    pub action: Action,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_pages", schema(value_type = Option<Vec<String>>))]
    pub job_ids: Option<Vec<JobId>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub filter: Option<RequestFilter>,
    /// The most jobs that the filter selects: by default 100, at most 1,000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// The `action_id` of a preview, to carry out exactly that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preview: Option<i64>,
    /// Only for a redrive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rate_per_second: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub destination: Option<String>,
    /// The length of a pause: by default an hour, at most 7 days.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seconds: Option<u64>,
    /// The reason, for the audit log. A preview needs none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// Leave it out over HTTP, where the signature says who.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub who: Option<String>,
    /// Leave it out over HTTP, where a request without `preview` is one.
    #[serde(default, deserialize_with = "not_null", skip_serializing_if = "Option::is_none")]
    pub dry_run: Option<bool>,
}

/// Refuses `null` for `dry_run`. Otherwise a script whose variable is unset would change the jobs that it meant to preview.
fn not_null<'de, D: serde::Deserializer<'de>>(field: D) -> Result<Option<bool>, D::Error> {
    bool::deserialize(field).map(Some)
}

impl Request {
    pub fn new(action: Action) -> Self {
        Self {
            action,
            job_ids: None,
            filter: None,
            limit: None,
            preview: None,
            rate_per_second: None,
            destination: None,
            seconds: None,
            why: None,
            who: None,
            dry_run: None,
        }
    }
}

/// Selects the jobs that match every field.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "_pages", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct RequestFilter {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub destination: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub job_type: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// For waiting jobs: `scheduled`, `queued` or `retrying`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dead_at_least_seconds: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dead_at_most_seconds: Option<u32>,
    /// An `action_id`: only jobs that already matched then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub as_of: Option<i64>,
}

/// What an action did, or would do.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "_pages", derive(utoipa::ToSchema), schema(as = OperatorReport))]
pub struct Report {
    pub action: Action,
    /// Its row in the audit log.
    pub action_id: i64,
    /// It is a preview, and nothing was changed.
    pub dry_run: bool,
    #[cfg_attr(feature = "_pages", schema(value_type = BTreeMap<Outcome, Vec<Entry>>))]
    pub result: Outcomes,
    /// A preview describes the first of the jobs that would change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jobs: Option<Vec<Value>>,
}

/// The jobs, or the destination, by what happened to them.
pub type Outcomes = BTreeMap<Outcome, Vec<Entry>>;

impl Report {
    pub fn with(&self, outcome: Outcome) -> &[Entry] {
        self.result.get(&outcome).map_or(&[], Vec::as_slice)
    }

    /// Returns the jobs or the destination that the action has changed.
    pub fn done(&self) -> &[Entry] {
        self.with(self.action.done())
    }

    /// Returns the jobs or the destination that the action has left alone, grouped by the reason.
    pub fn left_alone(&self) -> impl Iterator<Item = (Outcome, &[Entry])> {
        let groups = self.result.iter().map(|(outcome, entries)| (*outcome, entries.as_slice()));
        groups.filter(|(outcome, entries)| *outcome != self.action.done() && !entries.is_empty())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "_pages", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Redriven,
    Dismissed,
    Cancelled,
    Woken,
    Paused,
    Resumed,
    Stale,
    AlreadyDismissed,
    AlreadyFinished,
    NotDead,
    NotWaiting,
    NotPaused,
    Missing,
    /// Left alone, since it changed after the preview.
    Changed,
    /// Stays dead, since earlier events of its key filled the action.
    OverLimit,
    /// One of a later release.
    #[serde(other)]
    Other,
}

impl std::fmt::Display for Outcome {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.serialize(f)
    }
}

/// A job or a destination in a report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "_pages", derive(utoipa::ToSchema))]
#[serde(untagged)]
pub enum Entry {
    /// A job's id, or a destination.
    Name(String),
    Redriven {
        job_id: String,
        event_id: String,
    },
    InStatus {
        job_id: String,
        status: String,
    },
    InState {
        job_id: String,
        state: String,
    },
    Pause {
        destination: String,
        until: String,
    },
}

impl Entry {
    /// The job's id, or the destination.
    pub fn name(&self) -> &str {
        match self {
            Self::Name(name) | Self::Pause { destination: name, .. } => name,
            Self::Redriven { job_id, .. } | Self::InStatus { job_id, .. } | Self::InState { job_id, .. } => {
                job_id
            }
        }
    }
}
