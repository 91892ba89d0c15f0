//! Records failed attempts and released jobs in the database. A success is normally written by the job's own transaction, or by
//! the statement that fetches the next jobs. The recorder steps in if that statement has failed, or found the job's row locked. It
//! also completes the jobs that write no rows but have a result or a checkpoint to store.
//!
//! The recorder runs one statement at a time, which ends the claims of many jobs and skips those whose rows are locked. So it
//! needs only one connection, even for a thousand failed or locked jobs. A job's lease is renewed until its outcome is recorded.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use sqlx::PgConnection;
use sqlx::postgres::types::PgInterval;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep, sleep_until};

use super::leases::Leases;
use super::status::Status;
use crate::Error;
use crate::api::workers;
use crate::attempt::claim::Claim;
use crate::attempt::end::{Arguments, End, Outcome};
use crate::attempt::finish::{Finish, Guards};
use crate::attempt::output::Output;
use crate::database::bounded_pool::BoundedPool;
use crate::database::retries::Retries;
use crate::fault::FaultPoint;
use crate::job::Backoff;
use crate::process::telemetry::Chain;

/// The most outcomes that one statement records. If each has an error text of 2,000 characters, the statement is about a megabyte
/// long.
const BATCH_MAX: usize = 500;
/// During a shutdown many jobs end at once, so the recorder waits this long to collect their outcomes into one statement. At
/// other times it does not wait, and a batch has the outcomes that arrived during the previous statement.
const GATHER_TIME: Duration = Duration::from_millis(100);
/// The backoff between tries to record the outcome of a job whose row is locked. A stopping worker has 5 s to release its jobs,
/// so the cap leaves time for two tries.
const LOCKED: Backoff = Backoff { base: Duration::from_millis(50), cap: Duration::from_secs(2) };

struct Request {
    claim: Claim,
    end: End,
    found_locked: Arc<Notify>,
    reply: oneshot::Sender<Result<Outcome, Error>>,
}

impl Request {
    fn kind(&self) -> &'static str {
        match &self.end {
            End::Finish(Finish::Complete) => "complete",
            End::Finish(Finish::Confirm) => "confirm",
            End::Fail(failed) => failed.kind.as_str(),
        }
    }

    fn output(&self) -> Option<Output> {
        if let End::Finish(Finish::Complete) = self.end { self.claim.output().get() } else { None }
    }

    fn failed(&self) -> Option<&Arguments> {
        if let End::Fail(failed) = &self.end { Some(failed) } else { None }
    }
}

#[derive(Default)]
pub(super) struct Recorder {
    queue: Mutex<VecDeque<Request>>,
    added: Notify,
}

impl Recorder {
    /// Queues the outcome of an attempt, and returns once the database has recorded it, however long a lock or an outage delays
    /// that. `found_locked` is notified if the job's row is locked.
    pub async fn record(
        &self,
        claim: &Claim,
        end: End,
        found_locked: &Arc<Notify>,
    ) -> Result<Outcome, Error> {
        let (reply, recorded) = oneshot::channel();
        self.queue().push_back(Request {
            claim: claim.clone(),
            end,
            found_locked: Arc::clone(found_locked),
            reply,
        });
        self.added.notify_one();
        recorded.await.map_err(|_| sqlx::Error::PoolClosed)?
    }

    /// Records the queued outcomes for as long as the worker runs. Jobs whose rows are locked share one backoff and are tried
    /// again together, so that many locked jobs cause no more statements than one.
    pub async fn run(&self, db: &BoundedPool, leases: &Leases, status: &Status) -> ! {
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

/// The size of the next batch of outcomes, and the backoff after errors. Each error halves the size. So an outcome that makes the
/// statement fail ends up in a batch of its own, and the other outcomes are still recorded.
struct Batches {
    size: usize,
    retries: Retries,
}

impl Batches {
    fn new() -> Self {
        Self { size: BATCH_MAX, retries: Retries::lasting(Duration::MAX) }
    }

    /// Records the next batch of outcomes with one statement. Returns the requests that were skipped because their jobs' rows are
    /// locked.
    async fn record_next(&mut self, recorder: &Recorder, db: &BoundedPool, status: &Status) -> Vec<Request> {
        let mut batch = recorder.take(self.size);
        if batch.is_empty() {
            return batch;
        }
        let outcomes = db.run(async |db| end_claims(db, &batch).await).await;
        // Only a transient error is shown in the health check, because the statement is then repeated, and its success clears the
        // error. After a permanent error no further statement may come, and the worker would seem unhealthy for ever.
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
    let outputs: Vec<_> = batch.iter().map(Request::output).collect();
    let rows = sqlx::query!(
        r#"
        -- recorder::end_claims
        select outcome as "outcome!", ceil(extract(epoch from due - clock_timestamp()) * 1000)::bigint as wait_ms
          from tailcar_outbox.tailcar_end_claims(
                   (select $1::text[] from pg_catalog.set_config('tailcar.ran_on', $11, true)),
                   $2, $3, $4, $5, $6, $7, $8, $9, $10, $12::text[]::jsonb[])
        "#,
        &guards.job_ids as &[&str],
        &guards.claimed_by,
        &batch.iter().map(Request::kind).collect::<Vec<_>>() as &[&str],
        &column(batch, |failed| Some(failed.error.as_str())) as &[Option<&str>],
        &column(batch, |failed| failed.wait) as &[Option<PgInterval>],
        &column(batch, |failed| failed.reason.as_deref()) as &[Option<&str>],
        &column(batch, |failed| Some(failed.has_started)) as &[Option<bool>],
        &column(batch, |failed| failed.declared_attempts) as &[Option<i32>],
        &column(batch, |failed| failed.declared_base) as &[Option<PgInterval>],
        &column(batch, |failed| failed.declared_cap) as &[Option<PgInterval>],
        workers::name(&whoami::hostname().unwrap_or_default(), std::process::id().into()),
        &outputs.iter().map(|output| output.as_ref().map(Output::json)).collect::<Vec<_>>()
            as &[Option<&str>],
    );
    let rows = rows.fetch_all(db).fault_point("recorder::end_claims").await?;
    // The outcome `in_outbox` means that the relay has to send the job's message again. A relay that runs on demand may have
    // exited while this worker ran the job, so it is woken.
    if rows.iter().any(|row| row.outcome == "in_outbox") {
        crate::job::wake::wake_in_background();
    }
    let outcomes = batch.iter().zip(&rows).map(|(request, row)| {
        (row.outcome != "locked")
            .then(|| Outcome::read(&row.outcome, row.wait_ms, request.failed().map(|failed| failed.kind)))
    });
    Ok(outcomes.collect())
}

fn column<'a, T>(batch: &'a [Request], field: impl Fn(&'a Arguments) -> Option<T>) -> Vec<Option<T>> {
    batch.iter().map(|request| request.failed().and_then(&field)).collect()
}
