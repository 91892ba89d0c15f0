//! What admission reads beside an old snapshot, which keeps every dead row. Counts, never time.

use std::time::Duration;

use chrono::{DateTime, Utc};
use sqlx::{PgConnection, PgPool};
use tailcar::Limit;
use tailcar::relay::admission::admit;
use testkit::outbox::buffers_in;

use crate::groups::outbox::{HOUR, Outbox, SYNC, TABLES};

const GROUPS: i32 = 40;
/// The jobs whose buffers are counted. They come one by one, so that each pays for whole admissions.
const SAMPLE: i32 = 2 * GROUPS;

/// With a `max_age`, each job also leaves a dead row in the future.
const ENQUEUE: &str = "
    select min(now()), count(tailcar_enqueue_in_group('g' || number % $3, 'sync', max_age => '1 hour'))
      from generate_series($1, $2) as number";
const RUN_ADMITTED: &str = "
    with due as (
        select array_agg(job_id) as job_ids, tailcar_mark_published(array_agg(job_id), array_agg(send_round))
          from outbox
         where destination = 'sync' and send_at between $1 and now()
    )
    select cardinality(tailcar_complete(array_agg(job_id), array_agg(claimed_by), null))
      from due, tailcar_claim_new_jobs('sync', job_ids, '1 hour')";

/// Takes `jobs` jobs to their end, `batch` at a time. Returns the buffers that their admissions and polls have read.
async fn work(db: &mut PgConnection, jobs: i32, batch: i32) -> i64 {
    let admit_and_poll = async |db: &mut PgConnection| {
        admit(&mut *db, SYNC).await.unwrap();
        sqlx::query("select tailcar_due_destinations('{sync}', '0')").execute(db).await.unwrap();
    };
    let mut buffers = 0;
    for first in (0..jobs / batch).map(|round| round * batch) {
        let enqueue = sqlx::query_scalar(ENQUEUE).bind(first).bind(first + batch - 1).bind(GROUPS);
        let since: DateTime<Utc> = enqueue.fetch_one(&mut *db).await.unwrap();
        let (mut done, mut rounds) = (0, 0..1_000);
        while done < batch {
            assert!(rounds.next().is_some(), "some jobs are never admitted");
            buffers += buffers_in(db, &TABLES, admit_and_poll).await.unwrap().1;
            let run = sqlx::query_scalar::<_, i32>(RUN_ADMITTED).bind(since);
            done += run.fetch_one(&mut *db).await.unwrap();
        }
    }
    buffers
}

async fn assert_steady_cost(db: PgPool, rules: &[Limit]) {
    let outbox = Outbox::new(db, rules, &[]).await;
    let _snapshot = outbox.hold_snapshot().await;
    let mut db = outbox.db.acquire().await.unwrap();

    work(&mut db, 2_000, GROUPS).await;
    let early = work(&mut db, SAMPLE, 1).await;
    work(&mut db, 18_000, GROUPS).await;
    let late = work(&mut db, SAMPLE, 1).await;

    println!("buffers for a job: {}, then {}", early / i64::from(SAMPLE), late / i64::from(SAMPLE));
    assert!(late <= 2 * early, "{early} buffers after 2,000 jobs, and {late} after 20,000");
}

#[testkit::test(OwnSchema)]
async fn concurrency_and_a_group_rate_cost_no_more_as_the_snapshot_ages(db: PgPool) {
    assert_steady_cost(db, &[Limit::concurrency(2), Limit::group_rate(50_000, HOUR)]).await;
}

#[testkit::test(OwnSchema)]
async fn order_and_a_destination_rate_cost_no_more_as_the_snapshot_ages(db: PgPool) {
    assert_steady_cost(db, &[Limit::in_order(), Limit::destination_rate(50_000, HOUR)]).await;
}

#[testkit::test(OwnSchema)]
async fn debouncing_costs_no_more_as_the_snapshot_ages(db: PgPool) {
    assert_steady_cost(db, &[Limit::latest(Duration::ZERO, HOUR)]).await;
}
