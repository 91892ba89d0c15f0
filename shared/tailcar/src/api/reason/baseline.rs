//! Decides whether a job has run far longer than the jobs of its type usually do.

use chrono::TimeDelta;

use crate::monitor::throughput::Waited;

/// How far back a type's run times say what is usual for it.
pub const SPAN: TimeDelta = TimeDelta::days(8);
/// The least run time at which a job can count as long-running, however quick its type is.
pub const LONG_SECONDS_MIN: u64 = 60;
/// That least run time if the type has had too few jobs to tell what is usual, or if it runs in Lambda. A Lambda function ends
/// before this.
const LONG_SECONDS_IF_UNSURE: u64 = 15 * 60;
/// The run time at which a job counts as long-running if its type has not succeeded in the last week.
const LONG_SECONDS_IF_UNKNOWN: u64 = 2 * 3_600;
/// How many successes of a type are enough to tell what is usual for it.
const SURE_JOBS_MIN: u64 = 10;

/// One running job, compared with the last week of its type.
#[derive(Clone, Copy)]
pub struct Baseline {
    /// The run times of the type. They are read only once a job has run for [`LONG_SECONDS_MIN`].
    pub times: Waited,
    /// Whether the job has run for more than ten times their mean, and more than twice as long as the longest.
    pub is_exceeded: bool,
}

impl Baseline {
    /// Compares a job's `run_seconds` with the `times` of its type. Unless the job `is_in_worker`, it gets more time: Lambda
    /// claims a whole batch at once, so the job may only be waiting for the others.
    pub(super) fn new(times: Waited, run_seconds: u64, is_in_worker: bool) -> Self {
        let least = if is_in_worker && times.jobs() >= SURE_JOBS_MIN {
            LONG_SECONDS_MIN
        } else {
            LONG_SECONDS_IF_UNSURE
        };
        let limit = times
            .mean_ms()
            .map_or(LONG_SECONDS_IF_UNKNOWN, |mean| least.max((10 * mean).max(2 * times.longest_ms) / 1_000));
        Self { times, is_exceeded: run_seconds > limit }
    }
}
