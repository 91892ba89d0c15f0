//! The reconciler finds unfinished jobs for which no SQS message will arrive any more, and has their messages sent again.
//!
//! A job is *lost* if it is not finished, its message is marked as sent, and nothing has happened to it
//! for `Pace::safe_delay` or longer. Then its message was lost, purged or has expired, or a consumer has died. The reconciler
//! *requeues* such a job: it has the relay send another message. The job's state does not change. If the first
//! message still arrives, the rows of the job's transaction are nevertheless written only once.
//!
//! A message that only waits in a backlog is not lost. So a job is left alone while its destination's consumers still work on
//! messages that were sent about as long ago, or earlier, but for no longer than `Pace::longest_delay`.
//!
//! If a job that waits for a limit has lost its row in `tailcar_turn`, which holds its place in the line, the reconciler restores
//! that row.
//!
//! A run goes through the unfinished jobs page by page until its time is up, and the next run in the same sandbox continues where
//! it stopped. Several reconcilers may run at once.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use chrono::{DateTime, Utc};
use serde::Serialize;
use sqlx::{PgExecutor, PgPool};
use tracing::{debug, info};

use crate::Error;
use crate::database::bounded_pool::BoundedPool;
use crate::fault::FaultPoint;
use crate::process::time_left::TimeLeft;

/// The time to allow for examining one page of unfinished jobs. A run reads no further page when less time than this is left.
const PAGE_TIME: Duration = Duration::from_secs(5);
/// `run_briefly` stops after it has read this many full pages of unfinished jobs in which no job had lost its message.
const BRIEF_PAGES: usize = 3;

/// What one search for jobs with lost messages did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ReconcilerReport {
    /// The number of jobs that were requeued: their message is sent again.
    pub requeued: usize,
    pub by_destination: BTreeMap<String, usize>,
    /// The most times that any one of these jobs has had its message sent again. It grows as long as the jobs' consumer stays
    /// down.
    pub requeue_count_max: i32,
    /// Whether the run stopped before it had read all unfinished jobs. The next run reads the rest.
    pub limit_reached: bool,
}

/// Searches the unfinished jobs for those whose message seems lost, and has their messages sent again. It works for at most
/// `time`, starting at the position in `from`, and leaves there the position at which the next run should start.
pub async fn run(
    db: &PgPool,
    pace: &Pace,
    time: TimeLeft,
    from: &Mutex<Position>,
) -> Result<ReconcilerReport, crate::Error> {
    run_with_delays(db, pace, &Delays::new(), time, from).await
}

/// The destinations whose consumers have their own timeout, each with the seconds that replace [`Pace::safe_delay`] for it.
pub(crate) type Delays = BTreeMap<String, NonZeroU32>;

pub(crate) async fn run_with_delays(
    db: &PgPool,
    pace: &Pace,
    delays: &Delays,
    time: TimeLeft,
    from: &Mutex<Position>,
) -> Result<ReconcilerReport, crate::Error> {
    run_for(usize::MAX, &BoundedPool::whole(db), pace, delays, time, from).await
}

/// Like [`run`], but reads only a few pages of jobs unless it finds lost messages. Long-running workers and the single process
/// for local development use this, because they run the search often.
pub(crate) async fn run_briefly(
    db: &BoundedPool,
    pace: &Pace,
    time: TimeLeft,
    from: &Mutex<Position>,
) -> Result<ReconcilerReport, crate::Error> {
    run_for(BRIEF_PAGES, db, pace, &Delays::new(), time, from).await
}

/// Goes through the unfinished jobs page by page, and has lost messages sent again. It stops when all jobs are read, `time` runs
/// out, or `pages` full pages have contained no job with a lost message.
async fn run_for(
    mut pages: usize,
    db: &BoundedPool,
    pace: &Pace,
    delays: &Delays,
    time: TimeLeft,
    from: &Mutex<Position>,
) -> Result<ReconcilerReport, crate::Error> {
    let mut report = ReconcilerReport::default();
    let saved = || from.lock().unwrap_or_else(PoisonError::into_inner);
    // The position is saved after each page, so after an error the next run tries the same page again. But the saved position is
    // cleared here, so if that page fails again, as the run's first, the run after it starts from the beginning. Otherwise a page
    // that always fails would stop all repair.
    let mut next = Some(std::mem::take(&mut *saved()));
    while let Some(position) = &next {
        let reached = db.run(async |db| requeue_with_delays(db, pace, delays, position).await).await?;
        reached.requeued.iter().for_each(|job| report.add(job));
        if !reached.requeued.is_empty() {
            crate::wake().await;
        }
        next = reached.next;
        *saved() = next.clone().unwrap_or_default();
        let was_full = next.as_ref().is_some_and(|next| !next.job_id.is_empty());
        pages -= usize::from(was_full && reached.requeued.is_empty());
        if next.is_some() && (pages == 0 || !time.allows(PAGE_TIME)) {
            report.limit_reached = true;
            break;
        }
    }
    report.log();
    Ok(report)
}

impl ReconcilerReport {
    fn add(&mut self, job: &Requeued) {
        self.requeued += 1;
        *self.by_destination.entry(job.destination.clone()).or_insert(0) += 1;
        self.requeue_count_max = self.requeue_count_max.max(job.requeue_count);
    }

    fn log(&self) {
        if self.requeued == 0 {
            debug!("no message was lost");
        } else {
            info!(
                requeued = self.requeued,
                requeue_count_max = self.requeue_count_max,
                limit_reached = self.limit_reached,
                "lost messages will be sent again"
            );
        }
    }
}

/// How long the reconciler waits before it takes a job's message for lost and has it sent again (*requeues* the job), and how
/// many jobs it handles at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pace {
    /// How long nothing must happen to a job before its message is first taken for lost and sent again. The delay doubles with
    /// each such requeue of the job.
    ///
    /// It has to be at least the queues' visibility timeout, or jobs that are being worked on would be requeued.
    pub safe_delay: Duration,
    /// The longest delay that the doubling of `safe_delay` can reach.
    pub longest_delay: Duration,
    /// The size of a page: the most unfinished jobs that one statement reads, and the most whose messages it has sent again.
    ///
    /// The statement also reads any further jobs that were enqueued at the same time as the last one. With the default it takes
    /// less than a second, even if all jobs of the page are lost.
    pub limit: i64,
}

impl Default for Pace {
    /// Waits 5 min at first and 6 h at most, and reads pages of 1,000 jobs.
    fn default() -> Self {
        Self { safe_delay: Duration::from_mins(5), longest_delay: Duration::from_hours(6), limit: 1_000 }
    }
}

/// A job whose message was taken for lost, and whose outbox event has been reset to NEW so that the message is sent again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Requeued {
    pub job_id: String,
    pub destination: String,
    /// How often the job has been requeued in this way since it was enqueued or last redriven, including this time.
    pub requeue_count: i32,
}

/// How far the search for lost messages has come among the unfinished jobs, which are sorted by destination and age. The default
/// is before the first job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Position {
    destination: String,
    enqueued_at: DateTime<Utc>,
    job_id: String,
    /// The ids of jobs before this position whose messages may be lost, but for which their page had no room.
    ///
    /// That happens when many jobs were enqueued at the same time, since the index cannot resume among those. The next calls of
    /// `requeue` examine these jobs first, and `examined` counts how many they have done.
    left_over: Arc<[String]>,
    examined: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    pub requeued: Vec<Requeued>,
    /// The position at which to continue, or `None` if there are no more unfinished jobs.
    pub next: Option<Position>,
}

/// Reads one page of unfinished jobs after the position `after`, and requeues those whose message seems lost, because nothing has
/// happened to them for too long. Requeuing resets a job's outbox event to NEW, so that its message is sent again.
///
/// The statement skips locked rows, and checks its condition again on the rows that it locks. So reconcilers that run at the same
/// time do not both requeue a job, and none of them waits or deadlocks.
pub async fn requeue(db: impl PgExecutor<'_>, pace: &Pace, after: &Position) -> Result<Page, Error> {
    requeue_with_delays(db, pace, &Delays::new(), after).await
}

async fn requeue_with_delays(
    db: impl PgExecutor<'_>,
    pace: &Pace,
    delays: &Delays,
    after: &Position,
) -> Result<Page, Error> {
    let left_over = &after.left_over[after.examined..];
    let left_over = &left_over[..left_over.len().min(pace.limit.try_into().unwrap_or(usize::MAX))];
    let row = sqlx::query_file!(
        "src/repair/reconciler.sql",
        pace.safe_delay.as_secs_f64(),
        pace.longest_delay.as_secs_f64(),
        pace.limit,
        after.destination,
        after.enqueued_at,
        after.job_id,
        left_over,
        serde_json::json!(delays),
    )
    .fetch_optional(db)
    .fault_point("reconciler::requeue")
    .await?;
    let Some(row) = row else { return Ok(Page::default()) };
    let requeued = row.requeued_ids.into_iter().zip(row.requeue_counts);
    let requeued = requeued
        .map(|(job_id, requeue_count)| Requeued {
            job_id,
            destination: row.destination.clone(),
            requeue_count,
        })
        .collect();
    let next = match (row.enqueued_at, row.job_id) {
        _ if !left_over.is_empty() => {
            Position { examined: after.examined + left_over.len(), ..after.clone() }
        }
        (Some(enqueued_at), Some(job_id)) => Position {
            destination: row.destination,
            enqueued_at,
            job_id,
            left_over: row.left_over.into(),
            examined: 0,
        },
        // The page was not full, so this destination is done. Its name followed by `\u{1}` sorts directly after the name itself,
        // so the next page begins with the next destination.
        _ => Position { destination: format!("{}\u{1}", row.destination), ..Position::default() },
    };
    Ok(Page { requeued, next: Some(next) })
}
