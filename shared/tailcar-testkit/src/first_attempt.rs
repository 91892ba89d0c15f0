//! Makes a job for a test that calls a handler directly.

use tailcar::attempt::claim::ClaimedJob;
use tailcar::{Job, JobRequest, Payload};

/// Returns the [`Job`] that a handler would get in its first attempt. It needs no database.
///
/// ```
/// # use tailcar::{Job, JobType, Payload};
/// # #[derive(serde::Serialize, serde::Deserialize)]
/// # struct Welcome { user_id: i64 }
/// # impl Payload for Welcome { const TYPE: JobType = JobType::new("welcome"); }
/// let job: Job<Welcome> = tailcar_testkit::first_attempt(Welcome { user_id: 17 }.key("user:17"));
///
/// assert_eq!((job.payload.user_id, job.key(), job.attempt()), (17, Some("user:17"), 1));
/// ```
///
/// # Panics
///
/// Panics if the payload or the group is invalid, or if the request is for another job type than that of `P`.
pub fn first_attempt<P: Payload>(request: impl Into<JobRequest>) -> Job<P> {
    let claimed = ClaimedJob::simulated(&request.into()).unwrap_or_else(|error| panic!("{error}"));
    Job::read(&P::TYPE, claimed).unwrap()
}
