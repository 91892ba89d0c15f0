//! How soon a signal starts its job, and what waiting jobs cost an idle worker.

use std::time::{Duration, Instant};

use sqlx::PgPool;
use tailcar::{JobId, Payload, Signal};
use tokio::time::sleep;

use super::{Approval, GO, beside_worker, enqueue, many, until};

const SIGNALS: u32 = 40;
/// So that each measurement includes the worker's upkeep once.
const IDLE_SECONDS: i64 = 60;

/// Each signal finds the worker idle.
async fn time_signals(db: &PgPool) {
    enqueue(db, (0..SIGNALS).map(|number| Approval {}.key(number.to_string())).collect()).await;
    beside_worker(db, async {
        until(db, "select bool_and(status = 'SLEEPING') from outbox").await;
        for number in 0..SIGNALS {
            sleep(Duration::from_millis(700 + 13 * u64::from(number))).await;
            let _ = Approval::signal(&mut db.acquire().await.unwrap(), number.to_string(), GO, &())
                .await
                .unwrap();
        }
        until(db, "select not exists (table outbox)").await;
    })
    .await;
    let delays = "select percentile_disc(array[0.5, 1]) within group (order by (extract(epoch from finished_at - decided_at) * 1000)::bigint)
                    from job_success join job_signal using (job_id)";
    let [median, longest]: [i64; 2] = sqlx::query_scalar(delays).fetch_one(db).await.unwrap();
    println!("a signalled job is done after {median} ms at the median, and {longest} ms at most");
}

async fn idle_beside(db: &PgPool, jobs: u32) {
    enqueue(db, many(jobs, || Approval {})).await;
    // This writes what a step that waits would, in a fraction of the time.
    let begin_waits = "
        update outbox
           set (status, step) = ('SLEEPING', 1),
               (enqueued_at, next_attempt_at, send_at) = (select due, due, due from (values (now() + interval '1 day')) as wait (due));
        insert into job_step (job_id, step, checkpoint, stepped_at, claimed_by, sleeps_in, awaits, times_out)
        select job_id, 1, 'null', now(), gen_random_uuid(), destination, 'go', true from outbox";
    sqlx::raw_sql(begin_waits).execute(db).await.unwrap();
    // Otherwise the worker might leave the upkeep to the one before it.
    sqlx::raw_sql("delete from tailcar_runner").execute(db).await.unwrap();
    sqlx::raw_sql("vacuum analyze").execute(db).await.unwrap();
    let read = async || -> (i64, i64) {
        let totals = "select xact_commit, blks_hit + blks_read from pg_stat_database where datname = current_database()";
        sqlx::query_as(totals).fetch_one(db).await.unwrap()
    };
    let (before, after) = beside_worker(db, async {
        // A session reports its counts up to ten seconds late.
        sleep(Duration::from_secs(12)).await;
        let before = read().await;
        sleep(Duration::from_secs(IDLE_SECONDS.unsigned_abs())).await;
        (before, read().await)
    })
    .await;
    let (statements, buffers) = (after.0 - before.0, after.1 - before.1);
    println!(
        "beside {jobs} waiting jobs, an idle worker runs {statements} statements a minute, which read {buffers} buffers"
    );
}

/// Sends one of the waiting jobs all the signals that it may have.
async fn time_sending(db: &PgPool, offset: i64, bytes: usize) {
    const NAMES: u32 = 100;
    const NOTE: Signal<String> = Signal::new("note");
    let job = sqlx::query_scalar("select job_id from outbox order by job_id offset $1 limit 1").bind(offset);
    let (id, value): (JobId, _) = (job.fetch_one(db).await.unwrap(), "x".repeat(bytes));
    let (mut connection, began) = (db.acquire().await.unwrap(), Instant::now());
    for name in 0..NAMES {
        let _ = tailcar::signal(&mut connection, &id, NOTE.with(name), &value).await.unwrap();
    }
    println!("  sending a signal of {bytes} bytes takes {:.1?}", began.elapsed() / NAMES);
}

pub async fn measure(db: &PgPool) {
    time_signals(db).await;
    for jobs in [10, 1_000_000] {
        idle_beside(db, jobs).await;
        time_sending(db, 0, 10).await;
        time_sending(db, 1, 65_000).await;
    }
}
