//! Records the outcomes that no exchange records: failures, releases, and completions that have met a lock or an error.
//!
//! One statement at a time ends the claims of many jobs, and waits for none of their rows. So neither a thousand failures
//! nor a thousand locks take more than one connection. A job's lease is renewed until its outcome is recorded.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use sqlx::PgConnection;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep, sleep_until};

use super::leases::Leases;
use super::status::Status;
use crate::Error;
use crate::attempt::claim::Claim;
use crate::attempt::end::{End, Outcome};
use crate::attempt::finish::Guards;
use crate::database::bounded_pool::BoundedPool;
use crate::database::retries::Retries;
use crate::fault::FaultPoint;
use crate::job::Backoff;
use crate::job::values::{error_text, interval};
use crate::process::telemetry::Chain;

/// The most claims that one statement ends. With errors of 2,000 characters, the statement then has about a megabyte.
const BATCH_MAX: usize = 500;
/// How long outcomes wait for each other during a shutdown, when many jobs end at once. At other times a batch simply holds the
/// outcomes that arrived during the last statement.
const GATHER_TIME: Duration = Duration::from_millis(100);
/// The backoff between tries for jobs whose rows are locked. The longest wait fits twice into the time that a shutdown has for
/// releasing jobs.
const LOCKED: Backoff = Backoff { base: Duration::from_millis(50), cap: Duration::from_secs(2) };

struct Request {
    claim: Claim,
    end: End,
    error: String,
    found_locked: Arc<Notify>,
    reply: oneshot::Sender<Result<Outcome, Error>>,
}

#[derive(Default)]
pub(super) struct Recorder {
    queue: Mutex<VecDeque<Request>>,
    added: Notify,
}

impl Recorder {
    /// Queues an outcome, and returns once it is recorded, however long a lock or an outage delays that. `found_locked` is
    /// notified if the job's row is locked.
    pub async fn record(
        &self,
        claim: &Claim,
        end: End,
        why: &str,
        found_locked: &Arc<Notify>,
    ) -> Result<Outcome, Error> {
        let (reply, recorded) = oneshot::channel();
        self.queue().push_back(Request {
            claim: claim.clone(),
            end,
            error: error_text(why),
            found_locked: Arc::clone(found_locked),
            reply,
        });
        self.added.notify_one();
        recorded.await.map_err(|_| sqlx::Error::PoolClosed)?
    }

    /// Records the queued outcomes for as long as the worker runs. All locked jobs share one backoff and are tried again
    /// together, so that their number does not multiply the statements.
    pub async fn run(&self, db: &BoundedPool, leases: &Leases, status: &Status) -> Infallible {
        let (mut locked, mut rounds, mut retry_at) = (Vec::new(), 0, None);
        let mut batches = Batches::new();
        loop {
            if self.queue().is_empty() {
                rounds = if locked.is_empty() { 0 } else { rounds };
                tokio::select! {
                    () = self.added.notified() => {}
                    () = sleep_until(retry_at.unwrap_or_else(Instant::now)), if retry_at.is_some() => {}
                }
            }
            if leases.is_closing() && self.queue().len() < batches.size {
                sleep(GATHER_TIME).await;
            }
            if retry_at.take_if(|at| *at <= Instant::now()).is_some() {
                self.queue().extend(locked.drain(..));
            }
            locked.append(&mut batches.record_next(self, db, status).await);
            if !locked.is_empty() && retry_at.is_none() {
                rounds += 1;
                retry_at = Some(Instant::now() + LOCKED.delay(rounds, 1.0));
            }
        }
    }

    fn take(&self, most: usize) -> Vec<Request> {
        let mut queue = self.queue();
        let size = most.min(queue.len());
        queue.drain(..size).collect()
    }

    fn queue(&self) -> MutexGuard<'_, VecDeque<Request>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The size of the next batch, and the backoff after errors. Each error halves the size, so that a job which makes the
/// statement fail ends up alone, and fails no other job.
struct Batches {
    size: usize,
    retries: Retries,
}

impl Batches {
    fn new() -> Self {
        Self { size: BATCH_MAX, retries: Retries::lasting(Duration::MAX) }
    }

    /// Runs one statement, and returns the requests whose jobs are locked.
    async fn record_next(&mut self, recorder: &Recorder, db: &BoundedPool, status: &Status) -> Vec<Request> {
        let mut batch = recorder.take(self.size);
        if batch.is_empty() {
            return batch;
        }
        let outcomes = db.run(async |db| end_claims(db, &batch).await).await;
        // The health check reports only transient errors. Those are tried again, so a later success is sure to clear them.
        let lasting = outcomes.as_ref().err().filter(|error| error.is_transient());
        status.set_recording_error(lasting.map(|error| Chain(error).to_string()));
        let error = match outcomes {
            Ok(outcomes) => {
                *self = Self { size: (2 * self.size).min(BATCH_MAX), ..Self::new() };
                return batch.into_iter().zip(outcomes).filter_map(reply_unless_locked).collect();
            }
            Err(error) => error,
        };
        self.size = batch.len().div_ceil(2);
        if error.is_transient() && !db.db().is_closed() {
            self.retries.wait().await;
        } else if batch.len() == 1 {
            drop(batch.remove(0).reply.send(Err(error)));
        }
        recorder.queue().extend(batch);
        Vec::new()
    }
}

fn reply_unless_locked((request, outcome): (Request, Option<Outcome>)) -> Option<Request> {
    let Some(outcome) = outcome else {
        request.found_locked.notify_one();
        return Some(request);
    };
    drop(request.reply.send(Ok(outcome)));
    None
}

/// Returns an outcome for each request; `None` if its job is locked.
async fn end_claims(db: &mut PgConnection, batch: &[Request]) -> Result<Vec<Option<Outcome>>, Error> {
    let guards = Guards::of(&batch.iter().map(|request| &request.claim).collect::<Vec<_>>());
    let (words, reasons): (Vec<_>, Vec<_>) = batch.iter().map(|request| request.end.in_sql()).collect();
    let (delays, errors): (Vec<_>, Vec<_>) =
        batch.iter().map(|request| (interval(request.end.delay()), &*request.error)).collect();
    let rows = sqlx::query!(
        r#"
        -- recorder::end_claims
        select outcome as "outcome!", ceil(extract(epoch from due - clock_timestamp()) * 1000)::bigint as wait_ms
          from tailcar_outbox.tailcar_end_claims($1, $2, $3, $4, $5, $6, $7, $8)
        "#,
        &guards.job_ids as &[&str],
        &guards.claimed_by,
        &guards.attempt_counts,
        &guards.redrive_generations,
        &words as &[&str],
        &delays,
        &errors as &[&str],
        &reasons as &[Option<&str>],
    );
    let rows = rows.fetch_all(db).fault_point("recorder::end_claims").await?;
    // The job's event has to be sent again. A relay that runs on demand does not stay for a worker's job, so it needs a
    // wake-up.
    if rows.iter().any(|row| row.outcome == "in_outbox") {
        crate::job::wake::wake_in_background();
    }
    let outcomes = batch.iter().zip(&rows).map(|(request, row)| {
        (row.outcome != "locked").then(|| request.end.outcome(&row.outcome, row.wait_ms))
    });
    Ok(outcomes.collect())
}
