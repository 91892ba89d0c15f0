//! Lets time pass for an outbox, so that tests need neither wait nor know which columns hold times.

use std::time::Duration;

use sqlx::{AssertSqlSafe, PgExecutor};

/// Moves every time that the outbox has stored back by `time`, so that leases end, retries become due and jobs grow old.
///
/// It needs a superuser. Workers may run meanwhile, but their own timers do not notice. It waits for every transaction that has
/// changed or locked one of the outbox's rows, so end those of the test first. `elapse.sql` has the details.
pub async fn elapse(db: impl PgExecutor<'_>, time: Duration) {
    try_elapse(db, time).await.unwrap();
}

/// Like [`elapse`], for a test whose server may be down.
pub async fn try_elapse(db: impl PgExecutor<'_>, time: Duration) -> sqlx::Result<()> {
    // The statements of one string share a transaction.
    let setting = format!("select set_config('testkit.elapsed', '{:.6} s', true);", time.as_secs_f64());
    sqlx::raw_sql(AssertSqlSafe(setting + include_str!("elapse.sql"))).execute(db).await.map(drop)
}
