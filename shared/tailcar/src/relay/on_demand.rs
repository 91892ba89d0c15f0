//! Ends a run of the relay as soon as nothing needs it. If its time ends first, it wakes a successor.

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

/// So long can a dead relay keep wake-ups from starting another.
pub(super) const LEASE: Duration = Duration::from_secs(10);
/// Time for a successor's cold start, during which this relay goes on.
const HANDOVER_MAX: Duration = Duration::from_secs(10);
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(3);
/// Beside a large backlog, checks take about one twentieth of the time.
const CHECK_SPACING: u32 = 20;

/// What a relay with `Profile=on-demand` needs beyond its other settings.
#[derive(Clone, Debug)]
pub struct OnDemand {
    /// Of the queue of wake-ups.
    pub queue_url: String,
    /// The destinations that have no consumer function.
    pub for_workers: Vec<String>,
    /// How long it stays after a wake-up.
    pub grace: Duration,
    /// It stays for what is due within this time.
    pub horizon: Duration,
}

impl OnDemand {
    pub fn new(queue_url: String, for_workers: Vec<String>) -> Self {
        Self {
            queue_url,
            for_workers,
            grace: wake::LASTS + Duration::from_secs(1),
            // Scheduler may start a run at any second of its minute.
            horizon: Duration::from_mins(2),
        }
    }

    /// Follows `duty` from `step` for as long as `time` lasts, or ends it. Returns how many statements have failed.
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
            // Until the server answered, it would keep its place in the pool from the next invocation.
            drop(connection.detach());
            break;
        };
        *step = next?;
    }
    Ok(())
}
