//! Three services, an operator, a janitor and two real workers share one database, and one worker is killed now and then.
//!
//! A seed fixes each party's choices, but not how they interleave. So nothing here depends on timing: once every job has ended,
//! `guarantees.sql` judges what was committed. To add a call, extend [`service`] or [`operator`]. To add a guarantee, add a query.

mod operator;
mod pipeline;
mod service;

use std::cell::Cell;
use std::time::{Duration, Instant};

use fastrand::Rng;
use sqlx::error::DatabaseError;
use sqlx::postgres::PgPoolOptions;
use sqlx::{PgPool, Row};
use tailcar::Worker;

use crate::worker::fixtures::{PATIENCE, Running, execute, text, until_true};

pub const ISOLATION_LEVELS: [&str; 3] = ["read committed", "repeatable read", "serializable"];

const SERVICES: usize = 3;

/// Runs one case, in which every session has the default `isolation`, and each service makes so many `transactions`.
pub async fn run(db: &PgPool, seed: u64, isolation: &str, transactions: usize) {
    println!("seed {seed} at {isolation}");
    execute(db, include_str!("tables.sql")).await;
    // Deadlocks between a service and a handler are expected, and a short timeout keeps them from taking most of the time.
    let settings =
        [("default_transaction_isolation", isolation), ("deadlock_timeout", "200ms"), ("jit", "off")];
    let options = (*db.connect_options()).clone().options(settings);
    let pool = |size| PgPoolOptions::new().max_connections(size).connect_lazy_with(options.clone());
    let start_worker = || Running::spawn(Worker::new(pool(4), pipeline::pipeline));
    let (steady, mut doomed, shared) = (start_worker(), start_worker(), pool(5));
    assert_eq!(text(&shared, "select current_setting('transaction_isolation')").await, isolation);
    until_true(db, "select count(*) = 4 from tailcar_limit where is_limited and applied_until = 'infinity'")
        .await;

    let (mut random, progress) = (Rng::with_seed(seed), Cell::new(0));
    let services: Vec<_> =
        (0..SERVICES).map(|_| service::run(&shared, random.fork(), transactions, &progress)).collect();
    let all = SERVICES * transactions;
    let operate = async {
        let mut killed_at = 0;
        while progress.get() < all {
            operator::act(&shared, &mut random).await;
            if progress.get() >= killed_at + 16 {
                killed_at = progress.get();
                std::mem::replace(&mut doomed, start_worker()).task.abort();
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::join!(futures::future::join_all(services), Box::pin(operate));

    let started = "select count(*) from effect where destination = 'rated'";
    let started: u32 = text(db, started).await.parse().unwrap();
    assert!(started <= pipeline::RATE, "{started} steps have run within one period of a rate");
    finish_all_jobs(db).await;
    tokio::join!(steady.stop(), doomed.stop());
    shared.close().await;
    check(db).await;
}

/// An operator who dismisses every dead job and moves every misplaced one must be left with nothing, as long as time passes.
async fn finish_all_jobs(db: &PgPool) {
    let unfinished = "select string_agg(concat_ws(' ', job_id, destination, status, attempt_count, is_parked), e'\\n' order by job_id)
                        from tailcar_job_detail where finished_at is null";
    let (mut left, mut since) = (String::new(), Instant::now());
    loop {
        let before = std::mem::replace(&mut left, text(db, unfinished).await);
        if left.is_empty() {
            return;
        } else if left != before {
            since = Instant::now();
        } else {
            assert!(since.elapsed() < PATIENCE, "these jobs never end:\n{left}");
            // This ends the killed workers' leases. It may end a live one's too, which must do no harm either.
            testkit::elapse(db, pipeline::PERIOD + Duration::from_mins(5)).await;
        }
        operator::dismiss_all(db).await;
        operator::move_misplaced(db, 100).await;
        // Each `elapse` changes every row, so a slow machine needs longer pauses to get anything done between two.
        tokio::time::sleep(Duration::from_millis(50) + since.elapsed() / 2).await;
    }
}

async fn check(db: &PgPool) {
    let mut broken = testkit::jobs::inconsistencies(db).await;
    let violations = sqlx::raw_sql(include_str!("guarantees.sql")).fetch_all(db).await.unwrap();
    broken
        .extend(violations.iter().map(|row| format!("{}: {}", row.get::<&str, _>(0), row.get::<&str, _>(1))));
    assert!(broken.is_empty(), "{broken:#?}");
    let totals = "select format('%s jobs, %s succeeded, %s parts, %s effects',
                                count(*), count(result), count(parent_id), (select count(*) from effect))
                    from every_job";
    println!("{}", text(db, totals).await);
    assert_ne!(text(db, "select count(*) from effect").await, "0");
}

/// Whether a real service would retry after this error: a serialization failure, a deadlock, or a wait that has timed out.
fn is_conflict(error: &(dyn std::error::Error + 'static)) -> bool {
    let mut causes = std::iter::successors(Some(error), |error| error.source());
    let cause = causes.find_map(|cause| match cause.downcast_ref() {
        Some(tailcar::Error::Database(error)) => error.as_database_error(),
        _ => cause.downcast_ref::<sqlx::Error>()?.as_database_error(),
    });
    cause
        .and_then(DatabaseError::code)
        .is_some_and(|code| matches!(&*code, "40001" | "40P01" | "55P03" | "57014"))
}

/// Returns a recent job in a random state, so that rare states are tried as often as common ones.
async fn pick(
    db: impl sqlx::PgExecutor<'_>,
    random: &mut Rng,
    states: &[&str],
) -> sqlx::Result<Option<tailcar::JobId>> {
    let recent =
        "select job_id from jobs where coalesce(dead_reason, status) = $1 order by created_at desc limit 10";
    let ids: Vec<String> = sqlx::query_scalar(recent).bind(random.choice(states)).fetch_all(db).await?;
    Ok(random.choice(ids).map(|id| id.parse().unwrap()))
}
