//! News jobs: each reads one revision of an item, cuts it into segments and searches these for findings.
//!
//! The document is read and searched before the transaction, since that is slow. The transaction writes the
//! segments and findings. If no newer revision was read before, it also updates the item's head and the
//! mention buckets. An item counts once per symbol and hour, by its head, whatever the order and number of
//! deliveries. The explanations that the item bears on are enqueued again.

use std::future::Future;

use serde::Deserialize;
use sqlx::PgConnection;
use tailcar::artifact::objects::{Artifacts, GetError};
use tailcar::{DeadReason, Failure, Handler, Job, JobType, Part};
use tracing::{info, warn};

pub mod extraction;
mod mentions;
mod reread;
mod rows;

pub(crate) use reread::reread;
pub use rows::RevisionRef;

use crate::config::Config;
use crate::explain::revise;
use crate::input::feeds::document::{self, ItemDocument};
use crate::job_types::{EXPLAIN, NEWS, enqueue_all};
use crate::model::Model;
use crate::news::extraction::reading::Reading;
use crate::news::extraction::rehearsal::rehearse;
use crate::news::extraction::rules::RulesExtractor;
use crate::news::extraction::{Finding, segments};

pub trait Documents: Send + Sync {
    fn get(&self, part: &Part) -> impl Future<Output = Result<Vec<u8>, GetError>> + Send;
}

impl Documents for Artifacts {
    async fn get(&self, part: &Part) -> Result<Vec<u8>, GetError> {
        Self::get(self, part).await
    }
}

/// The payload of a news job.
#[derive(Clone, Debug, Deserialize)]
pub struct Text {
    #[serde(flatten)]
    pub of: RevisionRef,
    /// It is one of many that a catch-up or a range has stored at once.
    #[serde(default)]
    pub is_bulk: bool,
}

#[derive(Clone, Debug)]
pub struct NewsHandler<D> {
    config: Config,
    documents: D,
    rules: RulesExtractor,
    model: Option<Model>,
}

impl<D: Documents> NewsHandler<D> {
    pub fn new(config: Config, documents: D, model: Option<Model>) -> Self {
        Self { rules: RulesExtractor::new(&config), config, documents, model }
    }

    async fn document(&self, part: &Part) -> Result<ItemDocument, Failure> {
        let bytes = self.documents.get(part).await.map_err(|error| match error {
            GetError::Missing => {
                Failure::Permanent { reason: DeadReason::ArtifactMissing, source: Box::new(error) }
            }
            _ => Failure::transient(error),
        })?;
        let bad = |message| Failure::permanent("BAD_DOCUMENT", message);
        let document: ItemDocument = serde_json::from_slice(&bytes)
            .map_err(|error| bad(format!("failed to parse the document: {error}")))?;
        match document.version {
            document::VERSION => Ok(document),
            other => {
                Err(bad(format!("unsupported document version {other}: expected {}", document::VERSION)))
            }
        }
    }

    /// What the rules find, merged with what the model finds if there is one and its response is usable.
    async fn findings(
        &self,
        segments: &[String],
        tags: &[String],
        is_last_attempt: bool,
    ) -> Result<Vec<Finding>, Failure> {
        let by_rules = self.rules.findings(segments, tags);
        let Some(model) = self.model.as_ref().filter(|model| model.settings.reads_news) else {
            return Ok(by_rules);
        };
        let candidates = self.rules.candidates(segments, tags);
        if candidates.is_empty() {
            return Ok(by_rules);
        }
        let reading = Reading::new(&model.settings, segments, &candidates);
        let statements =
            model.ask(&reading.prompt(), is_last_attempt, |response| reading.check(response)).await?;
        let Some(statements) = statements else { return Ok(by_rules) };
        if statements.refused > 0 {
            warn!(statements.refused, "the text does not support some of the model's statements");
        }
        Ok(reading.findings(statements, by_rules))
    }
}

impl<D: Documents> Handler for NewsHandler<D> {
    type Payload = Text;
    type Prepared = (Vec<String>, Vec<Finding>);

    fn job_type(&self) -> JobType {
        self.config.limits(NEWS)
    }

    async fn prepare(&self, job: &Job<Text>) -> Result<Self::Prepared, Failure> {
        let no_document = || Failure::permanent("BAD_PAYLOAD", "the job has no document");
        let document = self.document(job.artifact().ok_or_else(no_document)?).await?;
        if (&document.item_id, &document.revision) != (&job.payload.of.item_id, &job.payload.of.revision) {
            return Err(Failure::permanent(
                "UNKNOWN_REVISION",
                "the document belongs to a different revision",
            ));
        }
        // Checked first: without the dataset its instruments are unknown, and the text would be read in vain.
        self.config.dataset_of_job(&document.dataset)?;

        rehearse(&self.config.extraction, job.id(), job.attempt()).await?;
        let segments = segments::split(&document.title, &document.text);
        let findings = self.findings(&segments, &document.symbols, job.is_last_attempt()).await?;
        Ok((segments, findings))
    }

    async fn apply(
        &self,
        tx: &mut PgConnection,
        job: &Job<Text>,
        (segments, findings): Self::Prepared,
    ) -> Result<(), Failure> {
        let revision = &job.payload.of;
        let unknown = || Failure::permanent("UNKNOWN_REVISION", "the revision was never collected");
        let collected = rows::collected(tx, revision).await?.ok_or_else(unknown)?;
        if !rows::insert_segments(tx, revision, &segments).await? {
            info!("the revision had been read before");
            return Ok(());
        }
        rows::insert_findings(tx, revision, &findings).await?;
        let head = rows::move_head(tx, revision, &collected).await?;
        let mentions = mentions::count(tx, revision, &collected, &head).await?;
        let mut titles = vec![(collected.title, collected.published_at)];
        if let rows::Head::Replaced { title, published_at, .. } = &head {
            titles.push((title.clone(), *published_at));
        }
        let affected = revise::affected(tx, &self.config, &titles, &mentions).await?;
        let explain = self.config.limits(EXPLAIN);
        if job.payload.is_bulk {
            let jobs = affected.iter().map(|(subject, interval)| subject.bulk_job(*interval, &explain));
            enqueue_all(tx, jobs.collect::<Vec<_>>()).await?;
        } else {
            let jobs =
                affected.keys().map(|subject| subject.revision_job(job.id(), &explain, job.trace_header()));
            enqueue_all(tx, jobs.collect::<Vec<_>>()).await?;
        }
        info!(findings = findings.len(), ?head, "read the revision");
        Ok(())
    }
}
