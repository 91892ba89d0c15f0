//! Searches stored texts for the symbols and names that were configured after their jobs had run.
//!
//! Only the rules read them.

use chrono::{DateTime, Utc};
use sqlx::{PgConnection, PgPool};
use tailcar::{Failure, FaultPoint, Identity};

use super::extraction::Finding;
use super::extraction::rules::RulesExtractor;
use super::{RevisionRef, mentions, rows};
use crate::config::Config;
use crate::explain::evidence::TAGGED;
use crate::explain::revise;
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
    for item in stored(&mut tx, since).await? {
        let mut findings = rules.findings(&item.segments, &item.tags);
        findings.retain(|finding| {
            let known = if finding.matched.starts_with(TAGGED) { &item.found } else { &item.named };
            !known.contains(&finding.symbol)
        });
        if !findings.is_empty() {
            add(&mut tx, config, item, findings).await?;
        }
    }
    Ok(tx.commit().fault_point("news::reread::commit").await?)
}

async fn add(
    tx: &mut PgConnection,
    config: &Config,
    item: Stored,
    findings: Vec<Finding>,
) -> Result<(), Failure> {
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
    let jobs: Vec<_> = affected.iter().map(|subject| subject.revision_job(&change, &explain, None)).collect();
    enqueue_all(tx, &jobs).await
}

async fn stored(tx: &mut PgConnection, since: DateTime<Utc>) -> Result<Vec<Stored>, sqlx::Error> {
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
    .fetch_all(tx)
    .fault_point("news::reread::stored")
    .await
}
