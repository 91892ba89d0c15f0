//! The rows of a revision and the head of its item.

use chrono::{DateTime, Utc};
use serde::Deserialize;
use sqlx::PgConnection;
use sqlx::types::Json;
use tailcar::fault::FaultPoint;

use crate::news::extraction::Finding;

/// One revision of one item.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct RevisionRef {
    pub item_id: String,
    pub revision: String,
}

/// What the collector wrote about a revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Collected {
    /// Its place among all revisions. Only the order matters, not the number.
    pub sequence: i64,
    pub title: String,
    pub link: Option<String>,
    pub published_at: DateTime<Utc>,
}

/// The result of trying to make a revision the head of its item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Head {
    /// No revision of the item was read before.
    First,
    Replaced {
        revision: String,
        title: String,
        published_at: DateTime<Utc>,
    },
    /// A newer revision was read before and remains the head.
    Newer,
}

pub(super) async fn collected(
    tx: &mut PgConnection,
    revision: &RevisionRef,
) -> Result<Option<Collected>, sqlx::Error> {
    sqlx::query_as!(
        Collected,
        r#"
        -- news::rows::collected
        select sequence, title, link, published_at
          from news_revision
         where item_id = $1
           and revision = $2
        "#,
        revision.item_id,
        revision.revision,
    )
    .fetch_optional(tx)
    .fault_point("news::rows::collected")
    .await
}

/// Inserts all segments, or returns `false` if they are there: then everything else is too. Every revision
/// has at least one segment, its title.
pub(super) async fn insert_segments(
    tx: &mut PgConnection,
    revision: &RevisionRef,
    segments: &[String],
) -> Result<bool, sqlx::Error> {
    let inserted = sqlx::query!(
        r#"
        -- news::rows::insert_segments
        insert into news_segment (item_id, revision, segment_index, body)
        select $1, $2, (place - 1)::integer, body
          from unnest($3::text[]) with ordinality as segment (body, place)
         order by place
            on conflict (item_id, revision, segment_index) do nothing
        "#,
        revision.item_id,
        revision.revision,
        segments,
    )
    .execute(tx)
    .fault_point("news::rows::insert_segments")
    .await?;
    Ok(inserted.rows_affected() > 0)
}

/// Numbers the findings of each segment in their order, after any that are stored.
pub(super) async fn insert_findings(
    tx: &mut PgConnection,
    revision: &RevisionRef,
    findings: &[Finding],
) -> Result<(), sqlx::Error> {
    sqlx::query!(
        r#"
        -- news::rows::insert_findings
        insert into news_finding
               (item_id, revision, segment_index, finding_index, symbol, event_kind, confidence, matched, read_by)
        select $1, $2, segment,
               (row_number() over (partition by segment order by place) - 1
                + (select count(*) from news_finding where (item_id, revision, segment_index) = ($1, $2, segment)))::integer,
               symbol, kind, confidence, matched, read_by
          from rows from (jsonb_to_recordset($3) as (segment integer, symbol text, kind text, confidence numeric, matched text, read_by text))
               with ordinality as finding (segment, symbol, kind, confidence, matched, read_by, place)
         order by place
        "#,
        revision.item_id,
        revision.revision,
        Json(findings) as _,
    )
    .execute(tx)
    .fault_point("news::rows::insert_findings")
    .await?;
    Ok(())
}

/// Makes the revision the head of its item, unless a newer one is. Locks the item's row.
pub(super) async fn move_head(
    tx: &mut PgConnection,
    revision: &RevisionRef,
    collected: &Collected,
) -> Result<Head, sqlx::Error> {
    if write_head(&mut *tx, revision, collected, false).await? {
        return Ok(Head::First);
    }
    let head = sqlx::query!(
        r#"
        -- news::rows::move_head
        select revision, sequence, title, published_at
          from news_item
         where item_id = $1
           for update
        "#,
        revision.item_id,
    )
    .fetch_one(&mut *tx)
    .fault_point("news::rows::move_head")
    .await?;
    if head.sequence >= collected.sequence {
        return Ok(Head::Newer);
    }
    write_head(tx, revision, collected, true).await?;
    Ok(Head::Replaced { revision: head.revision, title: head.title, published_at: head.published_at })
}

/// Returns whether it wrote. Waits if another job is just writing the item's head.
async fn write_head(
    tx: &mut PgConnection,
    revision: &RevisionRef,
    collected: &Collected,
    replaces: bool,
) -> Result<bool, sqlx::Error> {
    let written = sqlx::query!(
        r#"
        -- news::rows::write_head
        insert into news_item (item_id, revision, sequence, title, link, published_at)
        values ($1, $2, $3, $4, $5, $6)
            on conflict (item_id) do update
           set revision = $2, sequence = $3, title = $4, link = $5, published_at = $6, extracted_at = clock_timestamp()
         where $7
        "#,
        revision.item_id,
        revision.revision,
        collected.sequence,
        collected.title,
        collected.link,
        collected.published_at,
        replaces,
    )
    .execute(tx)
    .fault_point("news::rows::write_head")
    .await?;
    Ok(written.rows_affected() == 1)
}
