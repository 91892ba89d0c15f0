//! With `Profile=on-demand`, the relay runs only while there is work. This module decides which of its invocations keeps
//! running, and when that one may exit. That invocation is *on duty*: it holds the lease in the only row of `tailcar_wake_up`.
//!
//! A service that enqueues a job first inserts it, then sends a *wake-up* (an SQS message that invokes the relay), and then
//! commits. It skips the wake-up if it has sent one in the last two seconds. Before the relay on duty exits, it takes these
//! steps in order, and stays if any of them shows that there may be work:
//!
//! 1. It checks for a wake-up in the last three seconds. That covers the services that are skipping their wake-ups.
//! 2. It checks for an open transaction that has written to the outbox.
//! 3. It checks the outbox for committed work. A job that was inserted before step 2 is found by one of these two steps: its
//!    transaction was either still open at step 2, or had committed by then.
//! 4. It releases the lease, unless the counter of wake-ups has risen since step 1. A job that was inserted after step 2 has a
//!    wake-up that arrives after step 1. That wake-up either raises the counter in time, or finds the lease released, so that
//!    its own invocation goes on duty.
//!
//! Being on duty does not permit an invocation to send a destination's messages; each destination has a separate lease for that.
//! So a bug in this module can only delay a job until the schedule next starts the relay, which it does once a minute.

use std::time::Duration;

use sqlx::PgConnection;
use uuid::Uuid;

use super::on_demand::OnDemand;
use crate::Error;
use crate::fault::FaultPoint;
use crate::job::values::interval;

/// The next step in deciding whether this invocation of the relay keeps running, or else the decision.
///
/// The first step is `Arrive`. If an SQS message (a wake-up) has started the invocation, `Arrive` raises a counter in the
/// database. It also tries to take the lease that says which invocation keeps running. `received` is the value that the counter
/// had when the checks for work began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Arrive,
    /// Renew the lease, and check whether a wake-up message has arrived recently.
    Renew,
    /// Check whether a transaction that may have enqueued a job is still open.
    AskForWriters {
        received: i64,
    },
    /// Check whether any job runs or is due soon.
    AskForWork {
        received: i64,
    },
    /// Release the lease in order to exit, unless another wake-up message has arrived since the checks began.
    Leave {
        received: i64,
    },
    /// The relay is still needed. It renews its lease after a pause.
    Stay,
    /// The relay exits, because no work is expected or another invocation has the lease.
    Exit,
}

/// Takes, renews and releases a lease for one invocation of an on-demand relay. The invocation that holds the lease keeps
/// running, and the other invocations exit.
#[derive(Debug)]
pub struct Duty<'a> {
    settings: &'a OnDemand,
    destinations: &'a [String],
    /// The ids of the SQS messages that have started this invocation. An invocation by the schedule has none.
    wake_ups: Vec<String>,
    holder: String,
}

impl<'a> Duty<'a> {
    pub fn new(settings: &'a OnDemand, destinations: &'a [String], wake_ups: Vec<String>) -> Self {
        let holder = wake_ups.first().cloned().unwrap_or_else(|| Uuid::new_v4().to_string());
        Self { settings, destinations, wake_ups, holder }
    }

    /// Runs the SQL statement of `step`, and returns the step that follows.
    pub async fn advance(&self, db: &mut PgConnection, step: Step, lease: Duration) -> Result<Step, Error> {
        let next = match step {
            Step::Arrive => self.arrive(db, lease).await,
            Step::Renew | Step::Stay => self.renew(db, lease).await,
            Step::AskForWriters { received } => Self::ask_for_writers(db, received).await,
            Step::AskForWork { received } => self.ask_for_work(db, received).await,
            Step::Leave { received } => self.leave(db, received).await,
            Step::Exit => Ok(Step::Exit),
        };
        // If the database's default isolation is above read committed, and two relays update the lease's row at once, the
        // second gets a serialization failure. That relay then repeats its step.
        next.or_else(|error| if is_serialization_failure(&error) { Ok(step) } else { Err(error) })
    }

    /// Tries to take the lease that says which invocation of the relay keeps running. That succeeds if the lease has ended, and
    /// in two cases even if it has not:
    ///
    /// - An invocation that the schedule has started always takes over. Otherwise the lease of a holder that has died would
    ///   make this invocation exit without sending the waiting messages.
    /// - An invocation takes over if it was started by the same SQS message as the holder. SQS delivers that message again
    ///   because the holder has died.
    async fn arrive(&self, db: &mut PgConnection, lease: Duration) -> Result<Step, Error> {
        let is_woken = !self.wake_ups.is_empty();
        let is_ours = sqlx::query_scalar!(
            r#"
            -- duty::arrive
            insert into tailcar_outbox.tailcar_wake_up as known (holder, lease_until, received, awake_until)
            values ($1, now() + $3, $4, now() + $5)
                on conflict (only_row) do update
               set received    = known.received + excluded.received,
                   awake_until = greatest(known.awake_until, excluded.awake_until),
                   (holder, lease_until) = (
                       select case when takes then excluded.holder else known.holder end,
                              case when takes then excluded.lease_until else known.lease_until end
                         from (select cardinality($2::text[]) = 0 or known.holder = any($2)
                                      or known.lease_until <= clock_timestamp()) as arrival (takes))
            returning holder = $1 as "is_ours!"
            "#,
            self.holder,
            &self.wake_ups,
            interval(lease),
            i64::from(is_woken),
            interval(if is_woken { self.settings.grace } else { Duration::ZERO }),
        )
        .fetch_one(db)
        .fault_point("duty::arrive")
        .await?;
        Ok(if is_ours { Step::Renew } else { Step::Exit })
    }

    async fn renew(&self, db: &mut PgConnection, lease: Duration) -> Result<Step, Error> {
        let renewed = sqlx::query!(
            r#"
            -- duty::renew
            update tailcar_outbox.tailcar_wake_up
               set lease_until = now() + $2
             where holder = $1
            returning received, awake_until > now() as "is_relied_on!"
            "#,
            self.holder,
            interval(lease),
        )
        .fetch_optional(db)
        .fault_point("duty::renew")
        .await?;
        Ok(match renewed {
            None => Step::Exit,
            Some(row) if row.is_relied_on => Step::Stay,
            Some(row) => Step::AskForWriters { received: row.received },
        })
    }

    async fn ask_for_writers(db: &mut PgConnection, received: i64) -> Result<Step, Error> {
        let has_writers = sqlx::query_scalar!(
            r#"
            -- duty::ask_for_writers
            select tailcar_outbox.tailcar_has_open_writers() as "has_writers!"
            "#,
        )
        .fetch_one(db)
        .fault_point("duty::ask_for_writers")
        .await?;
        Ok(if has_writers { Step::Stay } else { Step::AskForWork { received } })
    }

    async fn ask_for_work(&self, db: &mut PgConnection, received: i64) -> Result<Step, Error> {
        let expects_work = sqlx::query_scalar!(
            r#"
            -- duty::ask_for_work
            select tailcar_outbox.tailcar_expects_work($1, $2, $3) as "expects_work!"
            "#,
            self.destinations,
            &self.settings.for_workers,
            interval(self.settings.horizon),
        )
        .fetch_one(db)
        .fault_point("duty::ask_for_work")
        .await?;
        Ok(if expects_work { Step::Stay } else { Step::Leave { received } })
    }

    async fn leave(&self, db: &mut PgConnection, received: i64) -> Result<Step, Error> {
        let left = sqlx::query!(
            r#"
            -- duty::leave
            update tailcar_outbox.tailcar_wake_up
               set holder = null, lease_until = '-infinity'
             where holder = $1 and received = $2
            "#,
            self.holder,
            received,
        )
        .execute(db)
        .fault_point("duty::leave")
        .await?;
        Ok(if left.rows_affected() == 1 { Step::Exit } else { Step::Renew })
    }
}

fn is_serialization_failure(error: &Error) -> bool {
    matches!(error, Error::Database(sqlx::Error::Database(refusal)) if refusal.code().as_deref() == Some("40001"))
}
