//! The few jobs in a case. Each stands for one way in which jobs can differ.

use std::time::Duration;

use serde_json::json;
use tailcar::{Identity, JobId, NewJob, WindowRef};
use testkit::windows::first_minute;

/// The lane of relays and consumers.
pub const DESTINATION: &str = "news";
/// The type and the destination of the failure jobs. No operation takes them, so each one stays to be compared.
pub const FAILURES: &str = "failures";
/// The unit of time. Longer than any case runs, so that the real clock never matters.
pub const HOUR: Duration = Duration::from_hours(1);
/// No more corrections than this, to keep a case small.
pub const LAST_GENERATION: i32 = 3;

/// A job, named after what is special about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Slot {
    /// Nothing.
    Plain,
    Frail,
    Perishable,
    /// No relay drains its destination.
    Stray,
    /// It belongs to a window in this generation.
    Window(i32),
}

impl Slot {
    /// Jobs that are enqueued by themselves; the others come with their window.
    pub const FREE: [Self; 4] = [Self::Plain, Self::Frail, Self::Perishable, Self::Stray];

    /// All jobs that a case can have.
    pub fn all() -> impl Iterator<Item = Self> {
        Self::FREE.into_iter().chain((1..=LAST_GENERATION).map(Self::Window))
    }

    pub fn max_attempts(self) -> i32 {
        match self {
            Self::Frail => 1,
            Self::Window(_) => 2,
            _ => 3,
        }
    }

    /// Hours until it expires.
    pub fn max_age(self) -> Option<i64> {
        (self == Self::Perishable).then_some(4)
    }

    pub fn destination(self) -> &'static str {
        if self == Self::Stray { "nowhere" } else { DESTINATION }
    }

    pub fn window_generation(self) -> Option<i32> {
        if let Self::Window(generation) = self { Some(generation) } else { None }
    }

    fn identity(self) -> Identity {
        Identity::new(DESTINATION).text("slot", &format!("{self:?}"))
    }

    pub fn job_id(self) -> JobId {
        self.identity().job_id()
    }

    /// The job with this primary key.
    pub fn of(job_id: &str) -> Self {
        Self::all().find(|slot| slot.job_id().as_str() == job_id).unwrap()
    }

    pub fn new_job(self) -> NewJob {
        let window = |generation| WindowRef { dataset: "us8".to_owned(), start: first_minute(), generation };
        NewJob {
            identity: self.identity(),
            job_type: DESTINATION.to_owned(),
            destination: self.destination().to_owned(),
            payload: json!({}),
            artifact: None,
            window: self.window_generation().map(window),
            max_attempts: self.max_attempts(),
            max_age: self.max_age().map(hours),
            ordering_key: None,
            trace_header: None,
            key: None,
            run_at: None,
            group: None,
        }
    }
}

pub fn hours(count: i64) -> Duration {
    HOUR * u32::try_from(count).unwrap()
}
