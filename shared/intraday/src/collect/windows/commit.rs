//! Writes one window: first its artifact, then one transaction with its row, its bars, its job and event.

use chrono::{DateTime, NaiveDate, Utc};
use serde::Serialize;
use serde_json::json;
use sqlx::PgConnection;
use tailcar::artifact::objects::ObjectWriter;
use tailcar::artifact::rows;
use tailcar::fault::FaultPoint;
use tailcar::window::{self, Correction, NewWindow, Opened, Seen};
use tailcar::{NewJob, WindowRef, enqueue};

use super::decide::WindowOutcome;
use crate::collect::plan::Purpose;
use crate::collect::price_bar::{self, Changes};
use crate::collect::run::{CollectError, Run, TRIES_MAX};
use crate::input::bars::{self, Bar, Minute};
use crate::instant;
use crate::job_types::{PRICE, price_identity};
use crate::price::triggers::scan::PATIENCE;

/// The version of the artifact's format.
const VERSION: u32 = 1;
/// How long the schedule waits for a window that a consumer has locked. The next run tries again.
const LOCK_WAIT: &str = "200ms";

/// The next generation of a window.
struct WindowContent<'c> {
    start: DateTime<Utc>,
    session_date: NaiveDate,
    /// The generation before, if there is one.
    seen: Option<&'c Seen>,
    changes: &'c Changes,
    /// All its bars.
    minute: Minute,
    digest: String,
    /// It has bars, or shows that those of the minutes before it were the last for now, which ends the wait of a jump.
    bears_on_triggers: bool,
}

#[derive(Serialize)]
struct WindowDocument<'a> {
    version: u32,
    dataset: &'a str,
    window_start: String,
    session_date: NaiveDate,
    content_digest: &'a str,
    bars: Vec<&'a Bar>,
}

impl<A: ObjectWriter> Run<'_, A> {
    /// Opens the window, or corrects it if it is still as it was `seen`.
    pub(super) async fn commit_window(
        &mut self,
        start: DateTime<Utc>,
        seen: Option<&Seen>,
        changes: &Changes,
    ) -> Result<WindowOutcome, CollectError> {
        let session_date = self.dataset.session_date(start).expect("windows come from the calendar");
        let minute = changes.applied_to(match seen {
            Some(_) => price_bar::read(&self.collector.db, &self.dataset.name, start).await?,
            None => Minute::new(),
        });
        let bears_on_triggers = !minute.is_empty() || self.follows_bars(start).await?;
        let digest = bars::digest(&minute);
        let content =
            &WindowContent { start, session_date, seen, changes, minute, digest, bears_on_triggers };
        for _ in 0..TRIES_MAX {
            let artifact_key = self.write_bars(content).await?;
            match self.commit(content, artifact_key.as_deref()).await {
                Err(CollectError::Database(tailcar::Error::ArtifactReclaimed)) => {}
                outcome => return outcome,
            }
        }
        Err(CollectError::Database(tailcar::Error::ArtifactReclaimed))
    }

    async fn follows_bars(&self, start: DateTime<Utc>) -> Result<bool, CollectError> {
        if !self.dataset.triggers.confirm_jumps || self.dataset.is_extended() {
            return Ok(false);
        }
        let before: Vec<_> = self.dataset.windows_between(start - PATIENCE, start).collect();
        let stored = window::read_many(&self.collector.db, &self.dataset.name, &before).await?;
        Ok(stored.values().any(|window| window.content_digest != bars::digest(&Minute::new())))
    }

    async fn write_bars(&self, content: &WindowContent<'_>) -> Result<Option<String>, CollectError> {
        if content.minute.is_empty() {
            return Ok(None);
        }
        let document = WindowDocument {
            version: VERSION,
            dataset: &self.dataset.name,
            window_start: instant::text(content.start),
            session_date: content.session_date,
            content_digest: &content.digest,
            bars: content.minute.values().collect(),
        };
        let body = serde_json::to_vec(&document).expect("texts and numbers serialize");
        self.write_artifact("window", content.start, body).await.map(Some)
    }

    async fn commit(
        &mut self,
        content: &WindowContent<'_>,
        artifact_key: Option<&str>,
    ) -> Result<WindowOutcome, CollectError> {
        let mut tx = self.collector.db.begin().await?;
        let outcome = match self.write(&mut tx, content, artifact_key).await {
            Ok(outcome) if outcome != WindowOutcome::ChangedMeanwhile => outcome,
            other => {
                // If this fails too, the pool discards the connection, and `other` says more.
                let _ = tx.rollback().await;
                return other;
            }
        };
        tx.commit().fault_point("collect::commit_window").await?;
        self.report.bars += content.minute.len();
        self.report.jobs += usize::from(self.generation_with_job(content, outcome).is_some());
        Ok(outcome)
    }

    async fn write(
        &self,
        tx: &mut PgConnection,
        content: &WindowContent<'_>,
        artifact_key: Option<&str>,
    ) -> Result<WindowOutcome, CollectError> {
        let dataset = self.dataset.name.as_str();
        if let Some(key) = artifact_key {
            rows::refer(&mut *tx, key).await?;
        }
        if self.plan.purpose == Purpose::Schedule && content.seen.is_some() {
            limit_lock_wait(tx).await?;
        }
        let new = self.new_window(content, artifact_key);
        let outcome = match content.seen {
            None => match window::open(&mut *tx, &new).await? {
                Opened::Opened => WindowOutcome::Opened,
                _ => return Ok(WindowOutcome::ChangedMeanwhile),
            },
            Some(seen) => match window::correct(&mut *tx, &new, seen.generation).await? {
                Correction::Done { generation } => WindowOutcome::Corrected { generation },
                _ => return Ok(WindowOutcome::ChangedMeanwhile),
            },
        };
        content.changes.write(tx, dataset, content.start).await?;
        if let Some(generation) = self.generation_with_job(content, outcome) {
            let window = WindowRef { dataset: dataset.to_owned(), start: content.start, generation };
            enqueue(tx, &[self.price_job(window)]).await?;
        }
        Ok(outcome)
    }

    fn new_window<'w>(
        &'w self,
        content: &'w WindowContent<'_>,
        artifact_key: Option<&'w str>,
    ) -> NewWindow<'w> {
        NewWindow {
            dataset: &self.dataset.name,
            start: content.start,
            session_date: content.session_date,
            content_digest: &content.digest,
            bar_count: i32::try_from(content.minute.len()).unwrap_or(i32::MAX),
            artifact_key,
            backfilled: self.plan.purpose == Purpose::Backfill,
        }
    }

    /// The job that computes the triggers of `window`.
    fn price_job(&self, window: WindowRef) -> NewJob {
        let payload = json!({ "dataset": window.dataset, "window_start": instant::text(window.start) });
        let job_type = self.collector.config.limits(PRICE);
        let job = NewJob::new(&job_type, price_identity(&window), payload);
        NewJob { window: Some(window), trace_header: self.trace.map(str::to_owned), ..job }
    }

    /// The generation that gets a job. A minute that has lost its bars gets one too: their triggers must be withdrawn.
    fn generation_with_job(&self, content: &WindowContent<'_>, outcome: WindowOutcome) -> Option<i32> {
        match outcome {
            _ if self.plan.purpose == Purpose::Backfill => None,
            WindowOutcome::Opened if content.bears_on_triggers => Some(1),
            WindowOutcome::Corrected { generation } => Some(generation),
            _ => None,
        }
    }
}

async fn limit_lock_wait(tx: &mut PgConnection) -> Result<(), sqlx::Error> {
    sqlx::query!(
        r#"
        -- collect::limit_lock_wait
        select set_config('lock_timeout', $1, true)
        "#,
        LOCK_WAIT,
    )
    .fetch_one(tx)
    .fault_point("collect::limit_lock_wait")
    .await?;
    Ok(())
}
