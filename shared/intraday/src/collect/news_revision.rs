//! News as collected: one row per revision, written in the transaction that enqueues its job.

use std::collections::{HashMap, HashSet};

use chrono::{DateTime, Utc};
use serde_json::json;
use sqlx::{PgConnection, PgExecutor};
use tailcar::Part;
use tailcar::fault::FaultPoint;

use super::column;
use crate::input::feeds::document::ItemDocument;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Known {
    pub item_id: String,
    pub head: String,
    /// The revision before the head.
    pub previous: Option<String>,
    pub collected_at: DateTime<Utc>,
    /// The dataset whose source brought the head.
    pub dataset: String,
    /// The source and file that brought it.
    pub feed: String,
    /// Who sent it to the inbox.
    pub sender: Option<String>,
    /// How many revisions the caller's side has stored in the last 24 hours: the feeds, or this sender.
    pub of_today: i64,
    /// The head's title, time and own id tell an edit from another item with the same link.
    pub title: String,
    pub published_at: DateTime<Utc>,
    pub own_id: Option<String>,
    pub has_time: bool,
}

/// What is stored about `items`, by their ids. Items without a revision are missing.
pub async fn known(
    db: impl PgExecutor<'_>,
    items: &[&str],
    sender: Option<&str>,
) -> Result<HashMap<String, Known>, sqlx::Error> {
    let known = sqlx::query_as!(
        Known,
        r#"
        -- news_revision::known
        select item_id,
               (array_agg(revision order by sequence desc))[1] as "head!",
               (array_agg(revision order by sequence desc))[2] as previous,
               max(collected_at) as "collected_at!",
               (array_agg(dataset order by sequence desc))[1] as "dataset!",
               (array_agg(feed order by sequence desc))[1] as "feed!",
               (array_agg(sender order by sequence desc))[1] as sender,
               (array_agg(title order by sequence desc))[1] as "title!",
               (array_agg(published_at order by sequence desc))[1] as "published_at!",
               (array_agg(own_id order by sequence desc))[1] as own_id,
               (array_agg(has_time order by sequence desc))[1] as "has_time!",
               count(*) filter (where collected_at > clock_timestamp() - interval '1 day'
                                  and sender is not distinct from $2) as "of_today!"
          from news_revision
         where item_id = any($1)
         group by item_id
        "#,
        items as &[&str],
        sender,
    )
    .fetch_all(db)
    .fault_point("news_revision::known")
    .await?;
    Ok(known.into_iter().map(|known| (known.item_id.clone(), known)).collect())
}

/// How many items of `sender`, or of the feeds, began with each of `texts`, given as digests, in the last 24 hours.
pub async fn copies(
    db: impl PgExecutor<'_>,
    texts: &[&str],
    sender: Option<&str>,
) -> Result<HashMap<String, i64>, sqlx::Error> {
    let copies = sqlx::query!(
        r#"
        -- news_revision::copies
        select revision as text, count(*) as "count!"
          from news_revision
         where revision = any($1)
           and collected_at > clock_timestamp() - interval '1 day'
           and sender is not distinct from $2
         group by revision
        "#,
        texts as &[&str],
        sender,
    )
    .fetch_all(db)
    .fault_point("news_revision::copies")
    .await?;
    Ok(copies.into_iter().map(|row| (row.text, row.count)).collect())
}

/// Inserts the revisions of `documents`, each with its part of an artifact. Returns the items whose revision
/// was new.
///
/// If another collector is inserting the same revision, waits for it and leaves its row as it is.
pub async fn insert(
    tx: &mut PgConnection,
    documents: &[(ItemDocument, Part)],
    sender: Option<&str>,
) -> Result<HashSet<String>, sqlx::Error> {
    let new = sqlx::query_scalar!(
        r#"
        -- news_revision::insert
        insert into news_revision (item_id, revision, dataset, feed, title, link, published_at,
                                   artifact_key, artifact_offset, artifact_length, sender, tags, own_id, has_time)
        select item_id, revision, dataset, feed, title, link, published_at,
               artifact_key, artifact_offset, artifact_length, $11::text, array(select jsonb_array_elements_text(tags)),
               own_id, has_time
          from unnest($1::text[], $2::text[], $3::text[], $4::text[], $5::text[], $6::text[],
                      $7::timestamptz[], $8::text[], $9::bigint[], $10::bigint[], $12::jsonb[], $13::text[], $14::boolean[])
               as seen (item_id, revision, dataset, feed, title, link, published_at,
                        artifact_key, artifact_offset, artifact_length, tags, own_id, has_time)
         order by item_id, revision
            on conflict (item_id, revision) do nothing
        returning item_id
        "#,
        &column(documents, |(document, _)| document.item_id.as_str()) as &[&str],
        &column(documents, |(document, _)| document.revision.as_str()) as &[&str],
        &column(documents, |(document, _)| document.dataset.as_str()) as &[&str],
        &column(documents, |(document, _)| document.feed.as_str()) as &[&str],
        &column(documents, |(document, _)| document.title.as_str()) as &[&str],
        &column(documents, |(document, _)| document.link.as_deref()) as &[Option<&str>],
        &column(documents, |(document, _)| document.published_at),
        &column(documents, |(_, part)| part.key.as_str()) as &[&str],
        &column(documents, |(_, part)| part.offset),
        &column(documents, |(_, part)| part.length),
        sender,
        &column(documents, |(document, _)| json!(document.symbols)),
        &column(documents, |(document, _)| document.own_id.as_deref()) as &[Option<&str>],
        &column(documents, |(document, _)| document.has_time),
    )
    .fetch_all(tx)
    .fault_point("news_revision::insert")
    .await?;
    Ok(new.into_iter().collect())
}
