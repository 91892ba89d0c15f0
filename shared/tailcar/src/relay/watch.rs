//! `Watch` polls all destinations with one statement, and wakes the sending loop of each destination that has something to do.
//! So the loop of an idle destination runs no statement of its own.
//!
//! Each loop decides for itself what to send. Waking a loop needlessly does no harm, so all of them are woken when the poll
//! fails.

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use sqlx::pool::PoolConnection;
use sqlx::{PgConnection, PgPool, Postgres};
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::warn;

use super::poll_schedule::{IDLE_POLL, PASS_MAX, PollSchedule};
use super::run_time::RunTime;
use crate::Error;
use crate::fault::FaultPoint;
use crate::job::values::interval;
use crate::process::telemetry::Chain;

/// The pause between polls while a newer invocation of the relay polls too. It is also the pause between waking the loops of
/// all destinations while polling is suspended after an error.
const SLOW_POLL: Duration = Duration::from_secs(1);
/// The timeout of a poll. If one takes longer, either the connection is lost, or one destination has so many dead rows that it
/// would hold up the others.
const ANSWER_MAX: Duration = Duration::from_secs(1);
/// How long polling is suspended after an error. Meanwhile each destination's loop is woken every second, to read for itself.
const SUSPENSION: Duration = Duration::from_secs(10);

/// The destinations that had something to do at the last poll.
pub(super) type Due = watch::Receiver<Vec<String>>;

pub(super) struct Watch<'a> {
    db: &'a PgPool,
    destinations: &'a [String],
    time: &'a RunTime,
    schedule: PollSchedule,
    suspended_until: Instant,
    /// The connection of the last poll. It is kept, because the pool would test it with an extra statement each time.
    connection: Option<PoolConnection<Postgres>>,
}

/// The result of one poll.
struct PollResult {
    due: Option<Vec<String>>,
    /// Whether another relay polls all these destinations too, and will keep running for longer than this one.
    is_relieved: bool,
}

impl<'a> Watch<'a> {
    pub fn new(db: &'a PgPool, destinations: &'a [String], time: &'a RunTime) -> Self {
        Self {
            db,
            destinations,
            time,
            schedule: PollSchedule::new(),
            suspended_until: Instant::now(),
            connection: None,
        }
    }

    /// Polls repeatedly, and sends the names of the destinations with due work to their sending loops through `lanes`. It
    /// returns when the invocation's time is over, or all those loops have ended.
    pub async fn run(mut self, lanes: watch::Sender<Vec<String>>) {
        if let Err(error) = self.announce().await {
            warn!(error = %Chain(&error), "other relays and workers were not told that this relay runs");
        }
        loop {
            let (due, pause) = match self.poll_unless_suspended().await {
                Some(PollResult { due, is_relieved }) => {
                    (due.unwrap_or_default(), if is_relieved { SLOW_POLL } else { IDLE_POLL })
                }
                None => (self.destinations.to_vec(), SLOW_POLL),
            };
            lanes.send_replace(due);
            if lanes.is_closed() || !self.time.sleep(pause).await {
                return;
            }
        }
    }

    /// Records in each destination's row until when this relay will poll it. Older relays that see this poll less often, and
    /// workers leave the destination's events to the relay. A row that is locked is skipped, so that it does not delay the
    /// others.
    async fn announce(&self) -> Result<(), Error> {
        // Acquire the connection before reading the time left. Otherwise `watched_until` would be too late by the time that
        // connecting took.
        let mut connection = self.db.acquire().await?;
        sqlx::query!(
            r#"
            -- watch::announce
            update tailcar_outbox.lane
               set watched_until = now() + $2
             where destination in (select destination
                                     from tailcar_outbox.lane
                                    where destination = any($1)
                                      for no key update skip locked)
            "#,
            self.destinations,
            interval(self.time.left()),
        )
        .execute(&mut *connection)
        .fault_point("watch::announce")
        .await?;
        Ok(())
    }

    async fn poll_unless_suspended(&mut self) -> Option<PollResult> {
        if Instant::now() < self.suspended_until {
            return None;
        }
        let polled = self.poll().await;
        if let Err(error) = &polled {
            warn!(error = %Chain(error), "the outbox could not be watched; each lane looks for itself");
            self.suspended_until = Instant::now() + SUSPENSION;
        }
        polled.ok()
    }

    async fn poll(&mut self) -> Result<PollResult, Error> {
        let mut connection = match self.connection.take() {
            Some(kept) => kept,
            None => self.db.acquire().await?,
        };
        let (began, rescans) = (Instant::now(), self.schedule.is_rescan_due());
        // Most polls read only the events that became due recently, and so skip the dead row versions before them in the index.
        // An occasional rescan reads from the start, to find events that were committed late.
        let recent = (!rescans).then_some(PASS_MAX);
        let Ok(polled) = timeout(ANSWER_MAX, self.ask(&mut connection, recent)).await else {
            drop(connection.detach());
            return Err(sqlx::Error::Io(ErrorKind::TimedOut.into()).into());
        };
        if rescans {
            self.schedule.rescanned(began, began.elapsed());
        }
        // Keep the connection for the next poll only if no destination has work and the pool can spare it. Otherwise a loop
        // that sends events might have to wait for a connection.
        let has_spare = self.db.num_idle() > 0 || self.db.size() < self.db.options().get_max_connections();
        if has_spare && polled.as_ref().is_ok_and(|polled| polled.due.is_none()) {
            self.connection = Some(connection);
        }
        polled
    }

    async fn ask(&self, db: &mut PgConnection, recent: Option<Duration>) -> Result<PollResult, Error> {
        let query = sqlx::query_as!(
            PollResult,
            r#"
            -- watch::ask
            select tailcar_outbox.tailcar_due_destinations($1, $2) as due,
                   count(*) = cardinality($1) as "is_relieved!"
              from tailcar_outbox.lane
             where destination = any($1) and watched_until > now() + $3
            "#,
            self.destinations,
            recent.map(interval),
            interval(self.time.left() + SLOW_POLL),
        );
        Ok(query.fetch_one(db).fault_point("watch::ask").await?)
    }
}
