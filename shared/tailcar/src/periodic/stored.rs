//! Enqueues the ticks of *stored* schedules, which a service sets at run time and the database keeps.
//!
//! Any host does this for any job type, since the schedule's row has the payload. It reads a batch of due rows, computes their
//! ticks, and has one statement enqueue those and advance the rows by compare-and-set. It holds no lock in between, so a host that
//! dies or freezes delays neither another host nor a writer.

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use serde::Serialize;
use sqlx::{Connection, PgConnection, PgPool};

use super::schedule::{CATCH_UP, Catching, Schedule, resume_from};
use super::wall_clock;
use crate::Error;
use crate::database::bounded_pool::BoundedPool;
use crate::fault::FaultPoint;
use crate::job::write::json;
use crate::process::time_left::TimeLeft;
use crate::zone::rules_version;

/// How many schedules are read at a time.
const BATCH: u16 = 500;
/// The most that one statement enqueues, unless a single schedule has more. It bounds the server's memory, and how long a writer
/// may have to wait for a schedule's row.
const STATEMENT_BYTES_MAX: usize = 4 << 20;
/// What a job counts towards that beside its payload.
const JOB_BYTES: usize = 4 << 10;

/// Enqueues the ticks of the stored schedules up to `ahead` from now, until none is left or `time` is over. A schedule that fails
/// gets the error in its row, and is no error of this call.
pub async fn enqueue(db: &PgPool, ahead: TimeDelta, time: TimeLeft) -> Result<(), Error> {
    enqueue_on(&BoundedPool::whole(db), ahead, time).await
}

pub(crate) async fn enqueue_on(db: &BoundedPool, ahead: TimeDelta, time: TimeLeft) -> Result<(), Error> {
    loop {
        let due = db.run(async |db| read(db, ahead).await).await?;
        let (mut steps, mut failures) = (Vec::new(), Vec::new());
        for schedule in &due {
            match schedule.step(ahead) {
                Ok(step) => steps.push(step),
                Err(error) => failures.push(Failure { row: schedule.row(), error }),
            }
        }
        failures.extend(advance_in_parts(db, &steps, time).await?);
        if !failures.is_empty() {
            db.run(async |db| fail(db, &failures, ahead).await).await?;
        }
        if due.len() < BATCH.into() || time.remaining().is_zero() {
            return Ok(());
        }
    }
}

/// A version of a schedule that is due, or that was last evaluated with older time zone rules.
struct Due {
    job_type: String,
    key: String,
    version: i64,
    /// When an edit or a removal has ended this version.
    ends_at: Option<DateTime<Utc>>,
    enqueued_until: DateTime<Utc>,
    utc_offset: Option<i64>,
    /// Whether a host has computed ticks for this version. Until then, `enqueued_until` stands for no wall-clock time.
    is_evaluated: bool,
    cron: String,
    zone: String,
    payload_bytes: i32,
    is_declared: bool,
    max_age_seconds: Option<f64>,
    now: DateTime<Utc>,
}

/// Names a row as it was read, for a compare-and-set.
#[derive(Clone, Copy, Serialize)]
struct Row<'a> {
    job_type: &'a str,
    key: &'a str,
    version: i64,
    ends_at: Option<DateTime<Utc>>,
    enqueued_until: DateTime<Utc>,
    utc_offset: Option<i64>,
}

/// An element of the argument of `tailcar_advance_schedules`.
#[derive(Serialize)]
struct Step<'a> {
    #[serde(flatten)]
    row: Row<'a>,
    ticks: Vec<DateTime<Utc>>,
    until: DateTime<Utc>,
    until_offset: i64,
    zone_rules: &'static str,
    next_tick: DateTime<Utc>,
    skipped_tick: Option<DateTime<Utc>>,
    #[serde(skip)]
    bytes: usize,
}

#[derive(Serialize)]
struct Failure<'a> {
    #[serde(flatten)]
    row: Row<'a>,
    error: String,
}

impl Due {
    fn row(&self) -> Row<'_> {
        let Self { ref job_type, ref key, version, ends_at, enqueued_until, utc_offset, .. } = *self;
        Row { job_type, key, version, ends_at, enqueued_until, utc_offset }
    }

    fn step(&self, ahead: TimeDelta) -> Result<Step<'_>, String> {
        if !self.is_declared {
            return Err(format!("no worker or stack has declared the job type {:?}", self.job_type));
        }
        let schedule = Schedule::in_zone(&self.cron, &self.zone)?;
        let utc_offset = self
            .utc_offset
            .or_else(|| wall_clock::unrecorded_offset(&schedule, self.enqueued_until))
            .filter(|_| self.is_evaluated);
        let start = wall_clock::start(&schedule, self.enqueued_until, utc_offset, self.now);
        let until = resume_from(self.enqueued_until, self.now)
            .max(self.now + ahead)
            .min(self.ends_at.unwrap_or(DateTime::<Utc>::MAX_UTC));
        let reached = start.max(until);
        let max_age = self.max_age_seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        // There may be very many schedules, so an outage leaves each only one tick from before the last hour.
        let due = schedule.due(start, self.now, until, Catching { older_ticks: 1, max_age });
        Ok(Step {
            row: self.row(),
            bytes: due.ticks.len() * (JOB_BYTES + self.payload_bytes.unsigned_abs() as usize),
            ticks: due.ticks.iter().map(DateTime::to_utc).collect(),
            until,
            until_offset: wall_clock::offset_to_record(&schedule, until, reached),
            zone_rules: rules_version(),
            next_tick: schedule.next_after(reached).ok_or("no further date matches it")?,
            skipped_tick: due.skipped,
        })
    }
}

/// Carries out `steps`, and returns those that the database has rejected. A part is halved while it is too large or is rejected,
/// so that a bad schedule fails alone.
async fn advance_in_parts<'a>(
    db: &BoundedPool,
    steps: &[Step<'a>],
    time: TimeLeft,
) -> Result<Vec<Failure<'a>>, Error> {
    let (mut parts, mut rejected) = (vec![steps], Vec::new());
    while let Some(part) = parts.pop().filter(|part| !part.is_empty()) {
        let (first, second) = part.split_at(part.len() / 2);
        if part.len() > 1 && part.iter().map(|step| step.bytes).sum::<usize>() > STATEMENT_BYTES_MAX {
            parts.extend([second, first]);
            continue;
        }
        match db.run(async |db| advance(db, part).await).await {
            Ok(0) => {}
            Ok(_) => crate::wake().await,
            Err(error) => match (rejection(error)?, part) {
                (error, [step]) => rejected.push(Failure { row: step.row, error }),
                _ => parts.extend([second, first]),
            },
        }
        if time.remaining().is_zero() {
            break;
        }
    }
    Ok(rejected)
}

/// Returns the message of `error` if the database has rejected what was written. Any other error concerns all schedules alike.
fn rejection(error: Error) -> Result<String, Error> {
    match &error {
        Error::Database(sqlx::Error::Database(refusal)) if !error.is_transient() => {
            Ok(format!("the database rejected its job: {}", refusal.message()))
        }
        _ => Err(error),
    }
}

async fn read(db: &mut PgConnection, ahead: TimeDelta) -> Result<Vec<Due>, Error> {
    let due = sqlx::query_as!(
        Due,
        r#"
        -- stored::due
        select job_type as "job_type!", key as "key!", version as "version!", ends_at, enqueued_until as "enqueued_until!",
               cron as "cron!", zone as "zone!", payload_bytes as "payload_bytes!", is_declared as "is_declared!", max_age_seconds,
               utc_offset, is_evaluated as "is_evaluated!", now() as "now!"
          from tailcar_outbox.tailcar_due_schedules($1, $2, $3, $4)
        "#,
        ahead as TimeDelta,
        CATCH_UP as TimeDelta,
        i32::from(BATCH),
        rules_version(),
    );
    Ok(due.fetch_all(db).fault_point("stored::due").await?)
}

async fn advance(db: &mut PgConnection, steps: &[Step<'_>]) -> Result<i32, Error> {
    let enqueued = sqlx::query_scalar!(
        r#"
        -- stored::advance
        select tailcar_outbox.tailcar_advance_schedules($1::text::jsonb) as "enqueued!"
        "#,
        json(steps)?,
    );
    let enqueued = enqueued.fetch_one(&mut *db).fault_point("stored::advance").await;
    // PostgreSQL reports an error before it releases the statement's locks, and a retry on another connection would skip those rows.
    if let Err(sqlx::Error::Database(_)) = enqueued {
        drop(db.ping().await);
    }
    let enqueued = enqueued?;
    tracing::debug!(schedules = steps.len(), enqueued, "the ticks of stored schedules are enqueued");
    Ok(enqueued)
}

async fn fail(db: &mut PgConnection, failures: &[Failure<'_>], ahead: TimeDelta) -> Result<(), Error> {
    // One line for each batch, since a missing job type fails all its schedules alike.
    if let [Failure { row, error }, others @ ..] = failures {
        let (job_type, key, others) = (row.job_type, row.key, others.len());
        tracing::warn!(job_type, key, error, others, "a stored schedule failed and will be retried");
    }
    let record = sqlx::query!(
        r#"
        -- stored::fail
        select from tailcar_outbox.tailcar_fail_schedules($1::text::jsonb, $2)
        "#,
        json(failures)?,
        ahead as TimeDelta,
    );
    record.execute(db).fault_point("stored::fail").await?;
    Ok(())
}
