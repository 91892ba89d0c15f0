//! Writes the new texts of a run: first one artifact, then one transaction with their rows, jobs and events.
//!
//! A text gets a job only if its row is really new: if two collectors find the same text, only one makes its
//! job.

use chrono::TimeDelta;
use serde_json::json;
use sqlx::{Connection, PgConnection};
use tailcar::artifact::objects::ObjectWriter;
use tailcar::artifact::rows;
use tailcar::fault::FaultPoint;
use tailcar::lambda::telemetry::Chain;
use tailcar::{JobRequest, NewJob, Part, enqueue_all};

use crate::collect::news_revision;
use crate::collect::plan::Purpose;
use crate::collect::run::{CollectError, Run, TRIES_MAX};
use crate::input::error::{InputError, Severity, quoted};
use crate::input::feeds::document::ItemDocument;
use crate::job_types::{NEWS, news_identity};

/// The group and tenant of the jobs of a catch-up or a range, so that current headlines do not queue behind them.
const CATCH_UP: &str = "catch-up";
/// A headline of this age is current, whichever run finds it.
const CURRENT: TimeDelta = TimeDelta::minutes(5);
/// From so many texts on, a batch of a catch-up or a range is bulk: its texts share the jobs that revise explanations.
const BULK_MIN: usize = 100;

/// A new text and its place in the artifact.
type Draft = (ItemDocument, Part);

impl<A: ObjectWriter> Run<'_, A> {
    pub(super) async fn commit_news(&mut self, new: &[ItemDocument]) -> Result<(), CollectError> {
        for _ in 0..TRIES_MAX {
            let drafts = self.write_documents(new).await?;
            match self.commit_drafts(&drafts).await {
                Err(CollectError::Database(tailcar::Error::ArtifactReclaimed)) => {}
                outcome => return outcome,
            }
        }
        Err(CollectError::Database(tailcar::Error::ArtifactReclaimed))
    }

    /// Writes `documents` into one artifact, one per line.
    async fn write_documents(&self, documents: &[ItemDocument]) -> Result<Vec<Draft>, CollectError> {
        let (mut body, mut places) = (Vec::new(), Vec::new());
        for document in documents {
            let offset = body.len();
            serde_json::to_writer(&mut body, document).expect("texts and times serialize");
            places.push((offset, body.len() - offset));
            body.push(b'\n');
        }
        let key = self.write_artifact("news", self.clock, body).await?;
        let integer = |place| i64::try_from(place).unwrap_or(i64::MAX);
        let part =
            |(offset, length)| Part { key: key.clone(), offset: integer(offset), length: integer(length) };
        Ok(documents.iter().cloned().zip(places.into_iter().map(part)).collect())
    }

    async fn commit_drafts(&mut self, drafts: &[Draft]) -> Result<(), CollectError> {
        let mut tx = self.collector.db.begin().await?;
        rows::refer(&mut *tx, &drafts[0].1.key).await?;
        let (new, errors) = self.insert_accepted(&mut tx, drafts).await?;
        if new > 0 {
            tx.commit().fault_point("collect::commit_news").await?;
        } else {
            // The artifact then stays PENDING, and the sweeper deletes it.
            tx.rollback().await?;
        }
        self.report.items.known += drafts.len() - new - errors.len();
        self.report.errors.extend(errors);
        self.report.items.new += new;
        self.report.jobs += new;
        Ok(())
    }

    /// Inserts all texts that the database accepts. If it refuses some, halves the list until each bad text
    /// is found, and reports it.
    async fn insert_accepted(
        &self,
        tx: &mut PgConnection,
        drafts: &[Draft],
    ) -> Result<(usize, Vec<InputError>), CollectError> {
        let (mut new, mut errors, mut parts) = (0, Vec::new(), vec![drafts]);
        while let Some(part) = parts.pop() {
            let mut savepoint = tx.begin().await?;
            match self.insert_news(&mut savepoint, part).await {
                Ok(inserted) => {
                    savepoint.commit().fault_point("collect::commit_savepoint").await?;
                    new += inserted;
                }
                Err(error) if error.is_about_values() => {
                    savepoint.rollback().await?;
                    match part.split_at(part.len() / 2) {
                        ([], _) => errors.push(refused(&part[0].0, &error)),
                        (first, second) => parts.extend([second, first]),
                    }
                }
                Err(error) => return Err(error),
            }
        }
        Ok((new, errors))
    }

    /// Inserts those of `drafts` that no other run has inserted, each with its job. Returns how many.
    async fn insert_news(&self, tx: &mut PgConnection, drafts: &[Draft]) -> Result<usize, CollectError> {
        let new = news_revision::insert(tx, drafts, self.sender).await?;
        let drafts = drafts.iter().filter(|(document, _)| new.contains(&document.item_id));
        let jobs: Vec<_> = drafts.map(|(document, part)| self.news_job(document, part, new.len())).collect();
        enqueue_all(tx, jobs).await?;
        Ok(new.len())
    }

    /// The job that reads `document`, which is `part` of an artifact with so many new `texts`.
    fn news_job(&self, document: &ItemDocument, part: &Part, texts: usize) -> JobRequest {
        let is_scheduled = self.plan.purpose == Purpose::Schedule && !self.is_catch_up;
        let is_current = is_scheduled || self.clock - document.published_at <= CURRENT;
        let mut payload = json!({ "item_id": document.item_id, "revision": document.revision });
        if !is_current && texts >= BULK_MIN {
            payload["is_bulk"] = json!(true);
        }
        let identity = news_identity(&document.item_id, &document.revision);
        let job = NewJob::new(&self.collector.config.limits(NEWS), identity, payload);
        let job = JobRequest::from(NewJob { artifact: Some(part.clone()), ..job })
            .trace_header(self.trace)
            .ignore_conflict();
        if is_current {
            job
        } else if self.is_catch_up || self.collector.config.rate(NEWS.destination).is_some() {
            job.group(CATCH_UP)
        } else {
            // Without a rate a stack's backlog is in SQS, which shares its consumers by tenant.
            job.tenant(CATCH_UP)
        }
    }
}

fn refused(document: &ItemDocument, error: &CollectError) -> InputError {
    let message = format!("{} was rejected by the database: {}", quoted(&document.title), Chain(error));
    InputError::of_source(Severity::LeftOut, &document.feed, message)
}
