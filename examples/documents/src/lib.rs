//! An example pipeline: somebody asks for a document, and a workflow writes it.
//!
//! ```text
//! ask_for_document ──▶ document + event + job ──┬─▶ the archive's queue
//!                                               └─▶ documents ─┬─▶ workflow ──▶ DONE or FAILED
//!                                                              └─▶ the job dies ──▶ failure job ──▶ FAILED
//! ```

use std::time::Duration;

use serde::{Deserialize, Serialize};
use sqlx::migrate::Migrator;
use sqlx::{PgConnection, PgPool};
use tailcar::serve::Start;
use tailcar::workflow::{Starter, Workflows};
use tailcar::{Failed, Job, JobType, Payload, Pipeline};

static MIGRATIONS: Migrator = sqlx::migrate!();

/// The pipeline, with the workflow service that `connect` returns.
pub fn pipeline<W: Workflows + 'static>(
    connect: impl AsyncFnOnce(&Start) -> Result<W, Failed> + 'static,
) -> Pipeline {
    Pipeline::new()
        .migrations(&MIGRATIONS)
        .event_queue("document-archive")
        .handler_with(Document::TYPE, async |start| Ok(starter(connect(start).await?)))
        .timeout(Document::TYPE.name, Duration::from_secs(20))
        .transaction(mark_failed)
        .on_failure(Document::TYPE.name, NotStarted::TYPE.name)
}

/// The handler: starts the workflow, and writes its run into the document's row.
pub fn starter<W: Workflows>(workflows: W) -> Starter<W> {
    Starter::new(Document::TYPE, workflows).recording(
        "update document set run = $1, start_failure = null
          where name = $2 ->> 'name' and revision = ($2 ->> 'revision')::integer",
    )
}

/// The job that starts a workflow, and that workflow's input.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Document {
    pub name: String,
    pub revision: i32,
}

impl Payload for Document {
    const TYPE: JobType =
        JobType::new("document").destination("documents").retry_for(Duration::from_hours(6));
}

/// The failure job of a [`Document`] whose workflow could not be started.
#[derive(Debug, Serialize, Deserialize)]
pub struct NotStarted(pub Document);

impl Payload for NotStarted {
    const TYPE: JobType =
        JobType::new("document-not-started").destination("documents").retry_for(Duration::from_hours(6));
}

/// Marks the document as failed, unless a redrive has started its workflow meanwhile.
pub async fn mark_failed(tx: &mut PgConnection, job: &Job<NotStarted>) -> Result<(), sqlx::Error> {
    let NotStarted(document) = &job.payload;
    sqlx::query("update document set start_failure = $3 where name = $1 and revision = $2 and run is null")
        .bind(&document.name)
        .bind(document.revision)
        .bind(job.death().map(|death| &death.reason))
        .execute(tx)
        .await?;
    Ok(())
}

/// The workflow's last step. It may be repeated.
pub async fn finish(db: &PgPool, document: &Document, outcome: &str) -> Result<(), sqlx::Error> {
    sqlx::query("update document set outcome = $3 where name = $1 and revision = $2 and outcome is null")
        .bind(&document.name)
        .bind(document.revision)
        .bind(outcome)
        .execute(db)
        .await?;
    Ok(())
}
