//! Foreign keys are checked through indexes, and no index makes a claim dearer.

use std::time::Duration;

use sqlx::PgPool;
use tailcar::artifact::rows::{reclaim, refer};
use tailcar::attempt::claim::claim_suspect;
use tailcar::{NewJob, Part};
use testkit::jobs::{DESTINATION, LEASE, asked, new_job, queued};
use testkit::outbox::{buffers_in, fill};

/// Foreign keys for which a change of the referenced row reads unrelated rows. An index serves one if its
/// leading columns are of the key, and are all of it, or unique here, or the other table's primary key.
const UNINDEXED: &str = "
    select conname::text
      from pg_constraint as fk
     where contype = 'f' and not exists (
           select
             from pg_index, generate_series(1, indnkeyatts) as n, lateral (select (indkey::int2[])[0:n - 1]) as t (prefix)
            where indrelid = conrelid and indisvalid and prefix <@ conkey
              and (indpred is null
                   or pg_get_expr(indpred, indrelid) in (select format('(%s IS NOT NULL)', pg_get_indexdef(indexrelid, own, true))
                                                           from generate_series(1, n) as own))
              and (prefix @> conkey
                   or (indisunique and n = indnkeyatts)
                   or array(select confkey[array_position(conkey, own)] from unnest(prefix) as own)
                      @> (select conkey from pg_constraint where conrelid = fk.confrelid and contype = 'p')))
     order by 1";

async fn unindexed(db: &PgPool) -> Vec<String> {
    sqlx::query_scalar(UNINDEXED).fetch_all(db).await.unwrap()
}

#[testkit::test(Market)]
async fn every_foreign_key_has_an_index(db: PgPool) {
    assert_eq!(unindexed(&db).await, [""; 0]);

    let useless = "drop index job_artifact_by_key, collection_window_by_artifact, news_revision_by_artifact;
                   create index on job_artifact (artifact_key) where job_id > '8';
                   create index on collection_window (artifact_state);
                   create index on news_revision (feed, artifact_key)";
    sqlx::raw_sql(useless).execute(&db).await.unwrap();
    assert_eq!(
        unindexed(&db).await,
        ["collection_window_artifact_fkey", "job_artifact_fkey", "news_revision_artifact_fkey"]
    );
}

#[testkit::test(OwnSchema)]
async fn artifact_changes_state_without_reading_other_jobs(db: PgPool) {
    fill(&db, "news", "history", 5_000, "{}").await.unwrap();
    testkit::artifacts::referenced(&db, "of all").await;
    let pending = "insert into artifact (key, owner, sha256, size_bytes)
                   select n, 'test', repeat('a', 64), 1 from generate_series(1, 20) as n;
                   insert into job_artifact select job_id, 'of all' from job;
                   analyze job_artifact";
    sqlx::raw_sql(pending).execute(&db).await.unwrap();

    let (reclaimed, buffers) =
        buffers_in(&mut db.acquire().await.unwrap(), &["job", "job_artifact"], async |db| {
            refer(&mut *db, "1").await.unwrap();
            reclaim(db, Duration::ZERO, 100).await.unwrap()
        })
        .await
        .unwrap();

    assert_eq!(reclaimed, 19);
    assert!((1..=20 * 5).contains(&buffers), "{buffers} buffers of jobs for 20 artifacts");
}

#[testkit::test(OwnSchema)]
async fn claim_of_a_job_with_an_artifact_is_a_hot_update(db: PgPool) {
    const HOT: &str = "select pg_stat_get_xact_tuples_hot_updated('outbox'::regclass)";
    testkit::artifacts::referenced(&db, "a").await;
    let artifact = Some(Part { key: "a".to_owned(), offset: 0, length: 1 });
    let job = asked(&db, &queued(&db, &NewJob { artifact, ..new_job("a") }).await).await;
    sqlx::query("select tailcar_mark_published(array[job_id], '{0}') from job").execute(&db).await.unwrap();
    let mut tx = db.begin().await.unwrap();

    let before: i64 = sqlx::query_scalar(HOT).fetch_one(&mut *tx).await.unwrap();
    claim_suspect(&mut *tx, DESTINATION, &job, LEASE).await.unwrap();
    let after: i64 = sqlx::query_scalar(HOT).fetch_one(&mut *tx).await.unwrap();

    assert_eq!(after - before, 1);
}
