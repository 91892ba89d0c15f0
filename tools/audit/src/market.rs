//! Checks the results of the intraday pipeline. Its rows have natural keys, so only *counts* can show that
//! something was applied twice: [`miscounted`] counts again from the underlying rows.

use std::collections::BTreeSet;

use intraday::explain::Subject;
use intraday::job_types::{news_identity, price_identity};
use intraday::price::triggers::TriggerKey;
use sqlx::{PgExecutor, PgPool};
use tailcar::{Error, JobId, WindowRef};

/// The live triggers of `dataset`, to compare with those that follow from its bars.
pub async fn triggers(db: impl PgExecutor<'_>, dataset: &str) -> Result<BTreeSet<TriggerKey>, Error> {
    Ok(live_triggers(db, dataset).await?.into_iter().map(|(subject, _)| subject.key).collect())
}

/// Contradictions between rows; every number should be 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Miscounted {
    pub mention_buckets: i64,
    /// Live triggers without an explanation of their revision.
    pub unexplained: i64,
    /// Explanations whose trigger is withdrawn or has another revision.
    pub outdated_explanations: i64,
    /// Items whose head is not the newest revision collected.
    pub outdated_items: i64,
}

pub async fn miscounted(db: impl PgExecutor<'_>) -> Result<Miscounted, Error> {
    let miscounted = sqlx::query_as!(
        Miscounted,
        r#"
        -- audit::miscounted
        with recount as (
            select symbol, date_trunc('hour', published_at, 'UTC') as bucket_start, count(distinct item_id) as recounted
              from news_item
              join news_finding using (item_id, revision)
             group by 1, 2
        ),
        paired as (
            select price_trigger.withdrawn_at is null as live,
                   revision,
                   explanation.trigger_revision as explained
              from price_trigger
              left join explanation using (dataset, symbol, rule, direction, window_start)
        )
        select (select count(*)
                  from recount
                  full join mention_bucket using (symbol, bucket_start)
                 where coalesce(recounted, 0) <> coalesce(mentions, 0)) as "mention_buckets!",
               (select count(*) from paired where live and explained is distinct from revision) as "unexplained!",
               (select count(*)
                  from paired
                 where explained is not null
                   and (not live or explained <> revision)) as "outdated_explanations!",
               (select count(*)
                  from news_item item
                 where exists (select
                                 from news_revision newer
                                where newer.item_id = item.item_id
                                  and newer.sequence > item.sequence)) as "outdated_items!"
        "#
    )
    .fetch_one(db)
    .await?;
    Ok(miscounted)
}

/// The jobs that must follow from the committed rows of `dataset`: one per window with bars, per revision of
/// an item, and per live trigger.
///
/// Reads several snapshots, so call it while nothing is being collected.
pub async fn implied_jobs(db: &PgPool, dataset: &str) -> Result<Vec<JobId>, Error> {
    let windows = windows_with_work(db, dataset).await?;
    let mut jobs: Vec<JobId> = windows.iter().map(|window| price_identity(window).job_id()).collect();
    jobs.extend(of_texts(db, dataset).await?);
    let triggers = live_triggers(db, dataset).await?;
    jobs.extend(triggers.iter().map(|(subject, cause)| subject.identity(cause).job_id()));
    Ok(jobs)
}

async fn of_texts(db: impl PgExecutor<'_>, dataset: &str) -> Result<Vec<JobId>, Error> {
    let texts = sqlx::query!(
        r#"
        -- audit::of_texts
        select item_id, revision
          from news_revision
         where dataset = $1
         order by item_id, revision
        "#,
        dataset,
    )
    .fetch_all(db)
    .await?;
    Ok(texts.iter().map(|text| news_identity(&text.item_id, &text.revision).job_id()).collect())
}

/// The live triggers, each with the window that caused it.
async fn live_triggers(db: impl PgExecutor<'_>, dataset: &str) -> Result<Vec<(Subject, WindowRef)>, Error> {
    let triggers = sqlx::query!(
        r#"
        -- audit::of_triggers
        select symbol, rule, direction, window_start, revision, cause_window_start, cause_window_generation
          from price_trigger
         where dataset = $1
           and withdrawn_at is null
         order by symbol, rule, direction, window_start
        "#,
        dataset,
    )
    .fetch_all(db)
    .await?;
    let triggers = triggers.into_iter().filter_map(|row| {
        let key = TriggerKey::read(row.symbol, &row.rule, &row.direction, row.window_start)?;
        let (start, generation) = (row.cause_window_start, row.cause_window_generation);
        let cause = WindowRef { dataset: dataset.to_owned(), start, generation };
        Some((Subject { dataset: dataset.to_owned(), key, revision: row.revision }, cause))
    });
    Ok(triggers.collect())
}

/// The windows of `dataset` that have a job, in their current generation.
async fn windows_with_work(db: impl PgExecutor<'_>, dataset: &str) -> Result<Vec<WindowRef>, Error> {
    let windows = sqlx::query_as!(
        WindowRef,
        r#"
        -- audit::windows_with_work
        select dataset as "dataset!", window_start as "start!", generation as "generation!"
          from tailcar_outbox.collection_window
         where dataset = $1
           and bar_count > 0
           and not backfilled
           and window_start not in (select window_start from backfilled_window where dataset = $1)
         order by window_start
        "#,
        dataset,
    )
    .fetch_all(db)
    .await?;
    Ok(windows)
}
