//! Tells a slow statement from one whose response will never come.
//!
//! A commit may wait minutes for a standby, and a statement for a locked table. Closing its connection would end neither wait:
//! the server would go on with the statement, and might commit the claims of jobs that no process then runs. After a failover,
//! though, the same silence lasts for ever. So the watchdog asks the server on a new connection whether it still runs the
//! statement.

use std::future::poll_fn;
use std::io::ErrorKind;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use sqlx::{ConnectOptions, Connection, PgConnection, PgPool};
use tokio::sync::{Mutex, watch};
use tokio::time::error::Elapsed;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::warn;

use super::login;
use crate::fault::FaultPoint;
use crate::job::values::interval;

/// How long a statement may be expected to take if it neither waits for a lock nor does much work.
pub(crate) const ANSWER_TIME: Duration = Duration::from_secs(10);
/// The time limit of a *probe*, which opens a new connection to ask the server about another, such as one that has gone silent.
const PROBE_TIME: Duration = Duration::from_secs(4);
/// How long to keep waiting for a statement's response after the server has said that it is not running the statement. If that
/// has only just ended, its response may still be on the way.
const DELIVERY_TIME: Duration = Duration::from_millis(500);

#[derive(Clone, Debug)]
pub(crate) struct Watchdog {
    pub db: PgPool,
    /// How long a connection may be silent before the server is asked, on a new connection, whether it still runs the statement.
    /// This is also the interval at which the question is repeated.
    probe_after: Duration,
    /// Held while `probe` runs, so that all clones of this watchdog together open only one extra connection at a time.
    probing: Arc<Mutex<()>>,
}

impl Watchdog {
    pub fn new(db: &PgPool, probe_after: Duration) -> Self {
        Self { db: db.clone(), probe_after, probing: Arc::default() }
    }

    /// Waits for Tailcar's own `statements`, and fails if they get no response although the server no longer runs them. After
    /// that error, the caller has to close their connection.
    pub async fn watch<T>(&self, statements: impl Future<Output = T>) -> sqlx::Result<T> {
        let (mut statements, heard_at) = (pin!(statements), watch::Sender::new(Instant::now()));
        // `FuturesUnordered` polls a future only after that future was woken, here by its socket. So `heard_at` records when the
        // connection last showed any activity.
        let mut listening = FuturesUnordered::from_iter([poll_fn(|context| {
            heard_at.send_replace(Instant::now());
            statements.as_mut().poll(context)
        })]);
        tokio::select! {
            biased;
            Some(response) = listening.next() => Ok(response),
            () = self.until_lost(|| *heard_at.borrow()) => Err(silence()),
        }
    }

    /// Runs the query `question` on a new connection, since those of the pool may all be busy or dead.
    pub async fn probe<T>(
        &self,
        question: impl AsyncFnOnce(&mut PgConnection) -> sqlx::Result<T>,
    ) -> sqlx::Result<T> {
        let _alone = self.probing.lock().await;
        let ask = async {
            let mut connection = self.db.connect_options().connect().await?;
            // The database user may be set up to switch to another role on connecting, and that role may not be allowed to see
            // the user's sessions in `pg_stat_activity`. `role none` switches back.
            let mut tx = connection.begin_with("begin; set local role none").await?;
            let answer = question(&mut tx).await;
            drop(tx.rollback().await);
            drop(connection.close().await);
            answer
        };
        let answer = within(PROBE_TIME, Box::pin(ask)).await.unwrap_or_else(|_| Err(silence()));
        answer.inspect_err(|_| login::report_failure())
    }

    /// Returns when the watched connection is silent and the server, asked on a new connection, says that it is not running the
    /// statement.
    ///
    /// While the server cannot be asked, this keeps waiting, because repeating the statement on another connection would fail
    /// too.
    async fn until_lost(&self, heard_at: impl Fn() -> Instant) {
        let (began, mut asked_at, mut has_warned) = (heard_at(), heard_at(), false);
        loop {
            let silent_since = heard_at();
            sleep_until(silent_since.max(asked_at) + self.probe_after).await;
            if heard_at() != silent_since {
                continue;
            }
            asked_at = Instant::now();
            if let Ok(false) = self.probe(async |db| is_running(db, began, silent_since).await).await {
                sleep(DELIVERY_TIME).await;
                if heard_at() == silent_since {
                    return;
                }
            } else if !std::mem::replace(&mut has_warned, true) {
                warn!(
                    "a statement is waiting for the database; check for a lock, a missing standby or an outage"
                );
            }
        }
    }
}

/// Whether the server is running a statement on Tailcar's tables that began at about the same time as ours, the one whose
/// response is overdue.
///
/// A pooler hides which backend has our statement, so it is recognised by its locks. A statement holds or awaits a lock on each
/// table that it uses until its commit has ended, and some of ours first wait for an advisory lock. The message that commits a
/// job has no such lock while it runs the handler's deferred triggers, so it is recognised by its text. If another stalled statement is
/// mistaken for ours, that only prolongs the wait until the stall is over.
async fn is_running(db: &mut PgConnection, began: Instant, silent_since: Instant) -> sqlx::Result<bool> {
    sqlx::query_scalar!(
        r#"
        -- watchdog::is_running
        select exists (select from pg_catalog.pg_stat_activity
                         join pg_catalog.pg_locks using (pid)
                         left join pg_catalog.pg_class on pg_class.oid = relation
                        where datname = current_database() and state = 'active'
                          and statement_timestamp() - query_start between $1 and $2
                          and (locktype = 'advisory' and not granted
                               or starts_with(query, '-- commit::send')
                               or relnamespace in (select pronamespace from pg_catalog.pg_proc
                                                    where proname = 'tailcar_insert_jobs'))) as "is_running!"
        "#,
        interval(silent_since.elapsed() / 2),
        interval(began.elapsed() + PROBE_TIME),
    )
    .fetch_one(db)
    .fault_point("watchdog::is_running")
    .await
}

/// Like `tokio::time::timeout`, but mostly leaves out time during which a job's handler has blocked this thread. A response
/// cannot be read in that time, so a plain timeout would blame a healthy server.
///
/// The limit is split into ten slices. However long the thread is blocked, that uses up only one of them.
pub(crate) async fn within<T>(limit: Duration, answer: impl Future<Output = T>) -> Result<T, Elapsed> {
    const SLICES: u32 = 10;
    let mut answer = pin!(answer);
    for _ in 1..SLICES {
        if let Ok(answer) = timeout(limit / SLICES, &mut answer).await {
            return Ok(answer);
        }
    }
    timeout(limit / SLICES, answer).await
}

pub(crate) fn silence() -> sqlx::Error {
    std::io::Error::new(ErrorKind::TimedOut, "the server did not respond").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn statement_is_recognised_by_what_it_locks_and_not_by_its_text(db: PgPool) {
        let began = Instant::now();
        let mut probe = db.acquire().await.unwrap();
        sqlx::query("select pg_advisory_lock(1)").execute(&mut *probe).await.unwrap();
        let waits = "select pid from pg_stat_activity where datname = current_database() and query = $1 and state = 'active'
                        and wait_event in ('PgSleep', 'advisory')";

        for (statement, is_ours) in [
            ("-- report::run\nselect pg_sleep(600)", false),
            ("select pg_sleep(600), (select count(*) from tailcar_outbox.job)", true),
            ("select pg_advisory_lock(1)", true),
        ] {
            let mut connection = db.connect_options().connect().await.unwrap();
            let running = tokio::spawn(async move { sqlx::query(statement).execute(&mut connection).await });
            let pid: i32 = loop {
                match sqlx::query_scalar(waits).bind(statement).fetch_optional(&mut *probe).await.unwrap() {
                    Some(pid) => break pid,
                    None => sleep(Duration::from_millis(10)).await,
                }
            };

            assert_eq!(is_running(&mut probe, began, Instant::now()).await.unwrap(), is_ours, "{statement}");

            sqlx::query("select pg_terminate_backend($1, 60000)")
                .bind(pid)
                .execute(&mut *probe)
                .await
                .unwrap();
            running.await.unwrap().unwrap_err();
        }
    }
}
