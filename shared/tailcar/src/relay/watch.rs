//! `Watch` polls all destinations with one statement, and wakes the sending loop of each destination that has something to do.
//! So the loop of an idle destination runs no statement of its own.
//!
//! Each loop decides for itself what to send. Waking a loop needlessly does no harm, so all of them are woken when the poll
//! fails or is slow.

use std::io::ErrorKind;
use std::pin::pin;
use std::time::{Duration, Instant};

use sqlx::PgPool;
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::warn;

use super::poll_schedule::IDLE_POLL;
use super::rescans::{Polled, Reader, Rescans};
use super::run_time::RunTime;
use crate::Error;
use crate::database::pool;
use crate::database::pooled::Pooled;
use crate::fault::FaultPoint;
use crate::job::values::interval;
use crate::process::telemetry::Chain;

/// The pause between polls while a newer invocation of the relay polls too. It is also the pause between waking the loops of
/// all destinations while a poll is slow, or polling is suspended after an error.
const SLOW_POLL: Duration = Duration::from_secs(1);
/// The timeout of a poll, after which its connection is taken for lost. A rescan gets more if the last one was slow.
const ANSWER_MAX: Duration = Duration::from_secs(1);
/// How long polling is suspended after an error. Meanwhile each destination's loop is woken every second, to read for itself.
const SUSPENSION: Duration = Duration::from_secs(10);

/// The destinations that had something to do at the last poll.
pub(super) type Due = watch::Receiver<Vec<String>>;

pub(super) struct Watch<'a> {
    db: &'a PgPool,
    destinations: &'a [String],
    time: &'a RunTime,
    rescans: &'a Rescans,
    suspended_until: Instant,
    /// The connection of the last poll. It is kept, because the pool would test it with an extra statement each time.
    connection: Option<Pooled>,
}

impl<'a> Watch<'a> {
    pub fn new(db: &'a PgPool, rescans: &'a Rescans, destinations: &'a [String], time: &'a RunTime) -> Self {
        Self { db, destinations, time, rescans, suspended_until: Instant::now(), connection: None }
    }

    /// Polls repeatedly, and sends the names of the destinations with due work to their sending loops through `lanes`. It
    /// returns when the invocation's time is over, or all those loops have ended.
    pub async fn run(mut self, lanes: &watch::Sender<Vec<String>>) {
        loop {
            let (due, pause) =
                if let Some(Polled { due, is_relieved }) = self.poll_unless_suspended(lanes).await {
                    (due, if is_relieved { SLOW_POLL } else { IDLE_POLL })
                } else {
                    self.rescans.rewind_all();
                    (self.destinations.to_vec(), SLOW_POLL)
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
    pub async fn announce(&self) {
        if let Err(error) = self.try_announce().await {
            warn!(error = %Chain(&error), "failed to notify other relays and workers that this relay is running");
        }
    }

    async fn try_announce(&self) -> Result<(), Error> {
        // Acquire the connection before reading the time left. Otherwise `watched_until` would be too late by the time that
        // connecting took.
        let mut connection = pool::acquire(self.db).await?;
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

    async fn poll_unless_suspended(&mut self, lanes: &watch::Sender<Vec<String>>) -> Option<Polled> {
        if Instant::now() < self.suspended_until {
            return None;
        }
        let polled = self.poll_while_waking(lanes).await;
        if let Err(error) = &polled {
            warn!(error = %Chain(error), "failed to watch the outbox; falling back to polling in each lane");
            self.suspended_until = Instant::now() + SUSPENSION;
        }
        polled.ok()
    }

    /// Polls, and wakes all loops for each second that this takes. So one destination's dead rows do not hold up the others.
    async fn poll_while_waking(&mut self, lanes: &watch::Sender<Vec<String>>) -> Result<Polled, Error> {
        let all = self.destinations;
        let mut poll = pin!(self.poll());
        loop {
            if let Ok(polled) = timeout(SLOW_POLL, &mut poll).await {
                return polled;
            }
            lanes.send_replace(all.to_vec());
        }
    }

    async fn poll(&mut self) -> Result<Polled, Error> {
        let mut connection = match self.connection.take() {
            Some(kept) => kept,
            None => pool::acquire(self.db).await?,
        };
        let (began, rescan, time_left) = (Instant::now(), self.rescans.due(), self.time.left());
        let limit =
            ANSWER_MAX + rescan.map_or(Duration::ZERO, |_| time_left.min(4 * self.rescans.last_took()));
        let reader = Reader::Relay { ends_within: time_left + SLOW_POLL };
        let polled =
            timeout(limit, self.rescans.poll(&mut connection, reader, self.destinations, rescan)).await;
        if let Some(rescan) = rescan {
            self.rescans.record(rescan, began.elapsed());
        }
        let Ok(polled) = polled else {
            connection.close();
            return Err(sqlx::Error::Io(ErrorKind::TimedOut.into()).into());
        };
        // Keep the connection for the next poll only if no destination has work and the pool can spare it. Otherwise a loop
        // that sends events might have to wait for a connection.
        let has_spare = self.db.num_idle() > 0 || self.db.size() < self.db.options().get_max_connections();
        if has_spare && polled.as_ref().is_ok_and(|polled| polled.due.is_empty()) {
            self.connection = Some(connection);
        }
        polled
    }
}
