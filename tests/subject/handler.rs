//! The handler of test jobs. It behaves as the job's payload says.
//!
//! It records each run outside of any transaction, and its effect in the job's transaction. No natural key
//! prevents a second effect: only the claim does.

use std::time::Duration;

use rustix::process::{Signal, getpid, kill_process};
use serde_json::Value;
use sqlx::{PgConnection, PgPool};
use system_tests::subject::follow_up;
use tailcar::{ExternalHandler, Failure, FinishMode, Handler, Job, JobType, enqueue};

const FOR_EVER: Duration = Duration::from_hours(1);

/// Long enough for something else to happen.
const SLOW: Duration = Duration::from_millis(300);

pub struct Subject {
    pub job_type: JobType,
    /// Records runs.
    pub notes: PgPool,
    pub mode: FinishMode,
}

impl Handler for Subject {
    type Payload = Value;
    type Prepared = ();

    fn job_type(&self) -> JobType {
        self.job_type
    }

    fn finish_mode(&self) -> FinishMode {
        self.mode
    }

    async fn prepare(&self, job: &Job<Value>) -> Result<(), Failure> {
        // Without a wait, so that such jobs are ready at the same time and share a transaction for certain.
        // A failure job has the payload of a job that has failed, and must not do the same.
        if matches!(text(job, "behave"), "quick" | "apply-fails") || job.death().is_some() {
            return Ok(());
        }
        sqlx::query("insert into subject_run (job_id, attempt) values ($1, $2)")
            .bind(job.id().as_str())
            .bind(job.attempt())
            .execute(&self.notes)
            .await?;
        let is_first = job.attempt() == 1;
        match text(job, "behave") {
            "fail-once" if is_first => Err(Failure::Transient("once".into())),
            "fail" => Err(Failure::Transient("always".into())),
            "refuse" => Err(Failure::permanent("REFUSED", "on purpose")),
            "stale" => Err(Failure::Stale),
            "later-once" if job.deferrals() == 0 => Err(Failure::later(None, "too early")),
            "busy-once" if job.deferrals() == 0 => Err(Failure::busy(None, "429")),
            "group-busy-once" if job.deferrals() == 0 => Err(Failure::group_busy(None, "429")),
            "panic" => panic!("on purpose"),
            "kill" => die(),
            "slow" => {
                tokio::time::sleep(SLOW).await;
                Ok(())
            }
            "hang" if is_first => hang().await,
            "hang-always" => hang().await,
            _ => Ok(()),
        }
    }

    async fn apply(&self, tx: &mut PgConnection, job: &Job<Value>, (): ()) -> Result<(), Failure> {
        sqlx::query("insert into subject_effect (job_id) values ($1)")
            .bind(job.id().as_str())
            .execute(&mut *tx)
            .await?;
        if job.death().is_some() {
            return Ok(());
        }
        if text(job, "behave") == "apply-fails" && job.attempt() == 1 {
            return Err(Failure::Transient("once".into()));
        }
        if text(job, "behave") == "set-path" {
            sqlx::query("set local search_path = elsewhere").execute(&mut *tx).await?;
        }
        if text(job, "behave") == "follow-up" {
            let number = job.payload.get("number").and_then(Value::as_i64).unwrap_or_default();
            enqueue(tx, &[follow_up(text(job, "name"), number)]).await?;
        }
        Ok(())
    }
}

/// The same jobs with a call outside in place of their effect, or with a transaction of their own.
pub struct External(pub Subject);

impl ExternalHandler for External {
    type Payload = Value;

    fn job_type(&self) -> JobType {
        self.0.job_type
    }

    async fn run(&self, job: &Job<Value>) -> Result<(), Failure> {
        self.0.prepare(job).await?;
        if text(job, "behave") == "finish-itself" {
            let (finish, mut tx) = (job.finish_statement()?, self.0.notes.begin().await?);
            self.0.apply(&mut tx, job, ()).await?;
            sqlx::query(finish.sql).bind(finish.parameter).execute(&mut *tx).await?;
            return Ok(tx.commit().await?);
        }
        let call = sqlx::query("insert into subject_call (job_id) values ($1)").bind(job.id().as_str());
        call.execute(&self.0.notes).await?;
        Ok(())
    }
}

fn text<'a>(job: &'a Job<Value>, field: &str) -> &'a str {
    job.payload.get(field).and_then(Value::as_str).unwrap_or_default()
}

async fn hang() -> Result<(), Failure> {
    tokio::time::sleep(FOR_EVER).await;
    Ok(())
}

/// Kills this process, as if its host were lost.
fn die() -> Result<(), Failure> {
    kill_process(getpid(), Signal::KILL).map_err(|error| Failure::Transient(error.into()))
}
