//! Searches stored texts for the symbols and names that were configured after their jobs had run.
//!
//! Only the rules read them.

use std::collections::BTreeMap;
use std::future::ready;

use chrono::{DateTime, Utc};
use futures::TryStreamExt;
use sqlx::{PgConnection, PgPool};
use tailcar::fault::FaultPoint;
use tailcar::{Failure, Identity, NewJob};

use super::extraction::Finding;
use super::extraction::rules::RulesExtractor;
use super::{RevisionRef, mentions, rows};
use crate::config::Config;
use crate::explain::evidence::TAGGED;
use crate::explain::{Subject, revise};
use crate::job_types::{EXPLAIN, enqueue_all};

/// The head of an item.
struct Stored {
    item_id: String,
    revision: String,
    title: String,
    published_at: DateTime<Utc>,
    segments: Vec<String>,
    tags: Vec<String>,
    /// The symbols that have a finding.
    found: Vec<String>,
    /// Those that were found in its text, and not only among its tags.
    named: Vec<String>,
}

/// Adds what `config` finds in the items published `since`, and has the explanations revised. Running it again changes
/// nothing. It locks all those items, so call it before the handlers start.
pub(crate) async fn reread(db: &PgPool, config: &Config, since: DateTime<Utc>) -> Result<(), Failure> {
    let rules = RulesExtractor::new(config);
    let mut tx = db.begin().await?;
    let further = |item: Stored| {
        let mut findings = rules.findings(&item.segments, &item.tags);
        findings.retain(|finding| {
            let known = if finding.matched.starts_with(TAGGED) { &item.found } else { &item.named };
            !known.contains(&finding.symbol)
        });
        (!findings.is_empty()).then_some((item, findings))
    };
    // All commit together, so one job for each trigger sees them all.
    let mut jobs = BTreeMap::new();
    for (item, findings) in stored(&mut tx, since, further).await? {
        jobs.extend(add(&mut tx, config, item, findings).await?);
    }
    enqueue_all(&mut tx, jobs.into_values()).await?;
    Ok(tx.commit().fault_point("news::reread::commit").await?)
}

/// Returns the jobs that would revise the explanations.
async fn add(
    tx: &mut PgConnection,
    config: &Config,
    item: Stored,
    findings: Vec<Finding>,
) -> Result<Vec<(Subject, NewJob)>, Failure> {
    let Stored { item_id, revision, title, published_at, found, .. } = item;
    // One start may find a symbol by its tag, and the next by its name.
    let change = Identity::new("reread")
        .text("item_id", &item_id)
        .text("revision", &revision)
        .text("after", &found.len().to_string())
        .job_id();
    let head = RevisionRef { item_id, revision };
    let added: Vec<_> = findings.iter().map(|finding| (finding.symbol.clone(), published_at)).collect();
    mentions::count_further(tx, &head, &added).await?;
    rows::insert_findings(tx, &head, &findings).await?;
    let (affected, explain) =
        (revise::affected(tx, config, &[(title, published_at)], &added).await?, config.limits(EXPLAIN));
    Ok(affected
        .keys()
        .map(|subject| (subject.clone(), subject.revision_job(&change, &explain, None)))
        .collect())
}

/// Holds only what `keep` returns, since a busy wire's texts would fill the memory.
async fn stored<T>(
    tx: &mut PgConnection,
    since: DateTime<Utc>,
    keep: impl Fn(Stored) -> Option<T>,
) -> Result<Vec<T>, sqlx::Error> {
    sqlx::query_as!(
        Stored,
        r#"
        -- news::reread::stored
        select item_id, revision, item.title, item.published_at, tags,
               array(select symbol from news_finding where (item_id, revision) = (item.item_id, item.revision)) as "found!",
               array(select body
                       from news_segment
                      where (item_id, revision) = (item.item_id, item.revision)
                      order by segment_index) as "segments!",
               array(select symbol
                       from news_finding
                      where (item_id, revision) = (item.item_id, item.revision) and not starts_with(matched, $2)) as "named!"
          from news_item as item
          join news_revision using (item_id, revision)
         where news_revision.published_at >= $1
         order by item_id
           for update of item
        "#,
        since,
        TAGGED,
    )
    .fetch(tx)
    .try_filter_map(|item| ready(Ok(keep(item))))
    .try_collect()
    .fault_point("news::reread::stored")
    .await
}
