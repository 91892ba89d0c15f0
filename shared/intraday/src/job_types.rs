//! The pipeline's job types and the identities of the collector's jobs.
//!
//! Each of [`ALL`] is also the name of its destination, in the configuration too. A test compares the names with
//! `template.yaml`.

use std::time::Duration;

use sqlx::PgConnection;
use tailcar::{Backoff, Conflict, Difference, Error, Failure, Identity, JobRequest, JobType, WindowRef};

use crate::instant;

/// Reads one revision of one news item.
pub const NEWS: JobType = timely("news");
/// Computes the triggers of a window.
pub const PRICE: JobType = timely("price");
/// Explains one revision of one trigger.
pub const EXPLAIN: JobType = timely("explain");
/// Asks a model for the cause of one trigger.
pub const CHOOSE: JobType = timely("choose").destination(EXPLAIN.destination);
/// Tells people of a move. It outlasts an outage of six hours, and is sent within two minutes of its end.
pub const NOTIFY: JobType = JobType::new("notify")
    .destination(EXPLAIN.destination)
    .max_attempts(400)
    .backoff(Backoff { base: Duration::from_secs(2), cap: Duration::from_mins(2) });

/// A late result is of little use, so such a job is given up after a few minutes of failures.
const fn timely(name: &'static str) -> JobType {
    JobType::new(name).max_attempts(8).backoff(Backoff::DEFAULT)
}

/// One for each destination, in the order in which data flows through them.
pub const ALL: [JobType; 3] = [NEWS, PRICE, EXPLAIN];

/// Bounds the JSON that is held in memory when a whole market moves.
const JOBS_PER_STATEMENT: usize = 500;

/// Identifies the job that computes the triggers of `window`.
pub fn price_identity(window: &WindowRef) -> Identity {
    PRICE
        .identity()
        .text("dataset", &window.dataset)
        .text("window_start", &instant::text(window.start))
        .integer("window_generation", window.generation.into())
}

/// Identifies the job that reads `revision` of an item.
pub fn news_identity(item_id: &str, revision: &str) -> Identity {
    NEWS.identity().text("item_id", item_id).text("revision", revision)
}

/// Enqueues the follow-up jobs of a handler.
///
/// A handler may derive a job that exists already, at another time or after somebody has cancelled it. That job stays as it is.
/// Only other content under the same id is a bug.
pub(crate) async fn enqueue_all(
    tx: &mut PgConnection,
    jobs: impl IntoIterator<Item: Into<JobRequest>>,
) -> Result<(), Failure> {
    let jobs: Vec<JobRequest> = jobs.into_iter().map(Into::into).collect();
    for jobs in jobs.chunks(JOBS_PER_STATEMENT) {
        match tailcar::enqueue_all(tx, jobs.to_vec()).await {
            Ok(_)
            | Err(Error::Conflict(Conflict {
                difference: Difference::Group | Difference::Time | Difference::Cancelled,
                ..
            })) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identity_of_a_known_price_job_never_changes() {
        let start = "2018-04-04T13:30:00Z".parse().unwrap();
        let window = WindowRef { dataset: "us8".to_owned(), start, generation: 1 };
        assert_eq!(
            price_identity(&window).canonical_json(),
            r#"{"job_type":"price","dataset":"us8","window_start":"2018-04-04T13:30:00Z","window_generation":1}"#
        );
    }

    #[test]
    fn template_has_one_queue_for_each_destination_and_maps_it_everywhere() {
        let template = include_str!("../../../template.yaml");
        testkit::template::assert_job_types(template, &ALL);
    }
}
