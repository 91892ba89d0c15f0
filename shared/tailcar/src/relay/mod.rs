//! The relay: the only component that sends. It moves outbox events from NEW to PUBLISHED or DEAD.
//!
//! A *lane* is a destination's row in the database, which a relay leases before it sends to that destination. The relay drains
//! all destinations concurrently. For each, it takes the lane, reads the events that are due, sends them with several calls in
//! flight, and then marks them as published. Because it *sends first and marks after*, a relay that dies in between repeats a
//! message but never loses one: the next relay takes the lane when the lease ends, and sends what is not marked. No transaction
//! is open while it sends.
//!
//! [`Relay::run`] starts one loop for each lane, and one *watch* that wakes the loops whose lanes have work. All of them share
//! a deadline (`run_time`) and the `settings`, and each loop fills in a `report`. The SQL statements are in `lease` (for
//! lanes), `outbox` (for events) and `burial` (for events that can never be sent). These modules do the rest:
//!
//! | module | purpose |
//! |---|---|
//! | `work` | takes a lane, drains it, and gives it back |
//! | `drain` | makes one pass over a lane: reads its due events, and sends them |
//! | `batch` | decides which events fit into one call |
//! | `call` | makes one call to the queue, and records its results |
//! | `classify` | decides whether a refusal is the fault of the event or of the queue |
//! | `sender` | is the interface to a queue |
//! | `admission` | gives the jobs of groups their turns |
//! | `watch` | wakes the lanes that have work |
//! | `rhythm` | decides when to poll a lane again |
//! | `on_demand` | in the profile of that name, ends the relay's run once no work is left or expected |
//! | `duty` | chooses the one run that stays in that profile, and asks the database whether work is expected |

pub mod admission;
pub(crate) mod batch;
pub mod burial;
mod call;
pub(crate) mod classify;
mod drain;
pub mod duty;
mod lane;
pub mod lease;
mod on_demand;
pub mod outbox;
mod report;
pub(crate) mod rhythm;
mod run_time;
pub mod sender;
mod settings;
mod trace;
mod watch;
mod work;

use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use futures::future::{OptionFuture, join, join_all, join3};
use sqlx::PgPool;

use self::burial::Unsendable;
use self::classify::UNKNOWN_DESTINATION;
use self::duty::{Duty, Step};
use self::lane::Lane;
pub use self::on_demand::OnDemand;
use self::run_time::RunTime;
use self::watch::Watch;
#[cfg(feature = "lambda")]
pub use crate::lambda::sqs::sender as sqs;
use crate::process::telemetry::Chain;
pub use crate::relay::report::{Ending, LaneReport, RelayReport, count, count_failure};
pub use crate::relay::sender::Sender;
pub use crate::relay::settings::Settings;

/// The most events of unknown destinations that one invocation makes DEAD.
const UNROUTABLE_MAX: u32 = 1_000;

/// Drains outbox lanes into their queues.
#[derive(Debug)]
pub struct Relay<S> {
    db: PgPool,
    sender: S,
    settings: Settings,
}

impl<S: Sender> Relay<S> {
    pub fn new(db: PgPool, sender: S, settings: Settings) -> Self {
        Self { db, sender, settings }
    }

    pub fn sender(&self) -> &S {
        &self.sender
    }

    /// Drains every lane for as long as [`Settings::linger`] says, but stops before `time_left` ends.
    ///
    /// An error in one lane is in its report and does not affect the others.
    ///
    /// # Errors
    ///
    /// [`crate::Error`], when the lanes could not be declared.
    pub async fn run(&self, time_left: Duration) -> Result<RelayReport, crate::Error> {
        self.run_for(&self.run_time(time_left)).await
    }

    /// Like [`Self::run`], but ends as soon as no work is expected, or another relay is on duty. `wake_ups` are the ids of the
    /// messages that have invoked this run.
    pub async fn run_on_demand(
        &self,
        on_demand: &OnDemand,
        wake_ups: Vec<String>,
        time_left: Duration,
    ) -> Result<RelayReport, crate::Error> {
        let (time, destinations, is_woken) =
            (self.run_time(time_left), self.destinations(), !wake_ups.is_empty());
        let duty = Duty::new(on_demand, &destinations, wake_ups);
        // A run that a wake-up has started finds out first whether it is on duty, and exits if it is not. A scheduled run does
        // not wait for that statement, so that it sends even if the statement fails.
        let mut step = Step::Arrive;
        while is_woken && step == Step::Arrive && !time.left().is_zero() {
            step = duty.advance(&mut *self.db.acquire().await?, step, on_demand::LEASE).await?;
        }
        if step == Step::Exit {
            return Ok(RelayReport::default());
        }
        let run = async { Box::pin(self.run_for(&time)).await.inspect_err(|_| time.end()) };
        let (report, failures) =
            join(run, on_demand.attend(&self.db, &duty, step, &time, &self.sender)).await;
        if failures > 0 {
            count_failure();
        }
        report
    }

    /// Returns how long this run may read and send. The end of the invocation is kept for the calls that are still in flight.
    fn run_time(&self, time_left: Duration) -> RunTime {
        let (usable, linger) = (time_left.saturating_sub(self.settings.margin()), self.settings.linger);
        RunTime::lasting(if linger.is_zero() { usable } else { usable.min(linger) })
    }

    fn destinations(&self) -> Vec<String> {
        self.settings.queues.keys().cloned().collect()
    }

    async fn run_for(&self, time: &RunTime) -> Result<RelayReport, crate::Error> {
        let (destinations, lingers) = (self.destinations(), !self.settings.linger.is_zero());
        crate::relay::lease::declare(&self.db, &destinations).await?;
        let due = tokio::sync::watch::Sender::default();
        let lanes = join_all(self.settings.queues.iter().map(|(destination, queue_url)| {
            let Self { db, sender, settings } = self;
            let (message_bytes_max, report) = (OnceLock::new(), Mutex::default());
            Lane { db, sender, settings, destination, queue_url, time, message_bytes_max, report }
                .run(due.subscribe())
        }));
        let watch = OptionFuture::from(lingers.then(|| Watch::new(&self.db, &destinations, time).run(due)));
        let (reports, unknown, _) = join3(lanes, self.bury_unroutable(&destinations), watch).await;

        // This error is only logged, because the next invocation tries again.
        let unknown_destination = unknown.unwrap_or_else(|error| {
            tracing::warn!(error = %Chain(&error), "events of unknown destinations could not be read");
            0
        });
        Ok(RelayReport { destinations: destinations.into_iter().zip(reports).collect(), unknown_destination })
    }

    /// Makes the events of unknown destinations DEAD, because no relay will ever send them. Returns how many have died.
    async fn bury_unroutable(&self, configured: &[String]) -> Result<u64, crate::Error> {
        admission::admit_unroutable(&self.db, configured).await?;
        let unroutable =
            burial::find_unroutable(&self.db, configured, self.settings.unknown_grace, UNROUTABLE_MAX)
                .await?;
        if unroutable.is_empty() {
            return Ok(0);
        }
        let unsendable = unroutable.into_iter().map(|event| Unsendable {
            key: event.key,
            reason: UNKNOWN_DESTINATION,
            error: format!("no relay drains destination {}", event.destination),
        });
        let burial = burial::bury(&self.db, &unsendable.collect::<Vec<_>>()).await?;
        if burial.dead > 0 {
            tracing::error!(dead = burial.dead, "{} events of unknown destinations are DEAD", burial.dead);
        }
        Ok(burial.dead)
    }
}
