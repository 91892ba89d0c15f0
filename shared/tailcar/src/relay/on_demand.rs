//! Ends a run of the relay as soon as no work is expected. If the run's time ends while it is still needed, it wakes a
//! successor.
//!
//! The statements that decide this are in `duty`. This module repeats them every few seconds, beside the loops that send.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use sqlx::PgPool;
use tokio::time::timeout;
use tracing::warn;

use super::duty::{Duty, Step};
use super::run_time::RunTime;
use super::sender::{BatchEntry, SendError, Sender};
use crate::Error;
use crate::job::wake;
use crate::process::telemetry::Chain;

/// The length of the duty's lease. If the relay on duty dies, wake-ups start no other relay for up to this long.
pub(super) const LEASE: Duration = Duration::from_secs(10);
/// How long before its end a relay wakes its successor. It keeps sending during the successor's cold start.
const HANDOVER_MAX: Duration = Duration::from_secs(10);
/// The shortest pause between two checks of whether the relay is needed.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(3);
/// The pause after a check, as a multiple of the time that the check took. A large backlog makes checks slow, and they then
/// take about one twentieth of the time.
const CHECK_SPACING: u32 = 20;

/// What a relay with `Profile=on-demand` needs beyond its other settings.
#[derive(Clone, Debug)]
pub struct OnDemand {
    /// The URL of the queue of wake-ups.
    pub queue_url: String,
    /// The destinations that have no consumer function.
    pub for_workers: Vec<String>,
    /// How long the relay stays after a wake-up. A writer relies on that, and sends no further wake-up for a moment.
    pub grace: Duration,
    /// The relay stays if any work is due within this time.
    pub horizon: Duration,
}

impl OnDemand {
    pub fn new(queue_url: String, for_workers: Vec<String>) -> Self {
        Self {
            queue_url,
            for_workers,
            grace: wake::LASTS + Duration::from_secs(1),
            // EventBridge Scheduler may start a run at any second of its minute, so two runs can be almost two minutes apart.
            horizon: Duration::from_mins(2),
        }
    }

    /// Keeps checking whether the relay is needed, beginning with `step`, and ends `time` early if it is not. Returns how many
    /// statements have failed.
    pub(super) async fn attend(
        &self,
        db: &PgPool,
        duty: &Duty<'_>,
        mut step: Step,
        time: &RunTime,
        sender: &impl Sender,
    ) -> u64 {
        let handover = HANDOVER_MAX.min(time.left() / 3);
        let until_handover = || time.left().saturating_sub(handover);
        let (mut failures, mut has_successor) = (0, false);
        loop {
            // The lease ends where the handover begins, so that any wake-up from then on takes over.
            let (began, lease) = (Instant::now(), LEASE.min(until_handover()));
            if let Err(error) = decide(db, duty, &mut step, lease, time).await {
                warn!(error = %Chain(&error), "the relay stays, since it cannot tell whether it is needed");
                failures += 1;
            }
            if step == Step::Exit {
                time.end();
                return failures;
            }
            let mut pause = (began.elapsed() * CHECK_SPACING).clamp(PAUSE_MIN, PAUSE_MAX);
            if !lease.is_zero() {
                pause = pause.min(until_handover());
            } else if !has_successor {
                let woken = self.wake_successor(sender).await;
                has_successor =
                    woken.inspect_err(|error| warn!(%error, "the next relay was not woken")).is_ok();
            }
            if !time.sleep(pause).await {
                return failures;
            }
        }
    }

    async fn wake_successor(&self, sender: &impl Sender) -> Result<(), SendError> {
        let wake_up = BatchEntry {
            id: "0".to_owned(),
            body: wake::BODY.to_owned(),
            attributes: BTreeMap::new(),
            group_id: None,
            deduplication_id: None,
            trace_header: None,
        };
        let refused = sender.send(&self.queue_url, &[wake_up]).await?.refused.pop();
        refused
            .map_or(Ok(()), |refused| Err(SendError { code: Some(refused.code), message: refused.message }))
    }
}

/// Advances `step` until the relay stays or exits, or `time` ends. It always begins by taking or renewing the lease.
async fn decide(
    db: &PgPool,
    duty: &Duty<'_>,
    step: &mut Step,
    lease: Duration,
    time: &RunTime,
) -> Result<(), Error> {
    if *step != Step::Arrive {
        *step = Step::Renew;
    }
    let Ok(connection) = timeout(time.left(), db.acquire()).await else { return Ok(()) };
    let mut connection = connection?;
    while !matches!(step, Step::Stay | Step::Exit) {
        let Ok(next) = timeout(time.left(), duty.advance(&mut connection, *step, lease)).await else {
            // The connection is closed. Otherwise it would occupy the pool until the server answered, and the next invocation
            // might find no connection.
            drop(connection.detach());
            break;
        };
        *step = next?;
    }
    Ok(())
}
