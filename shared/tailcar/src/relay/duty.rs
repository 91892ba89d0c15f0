//! Decides which invocation of the relay keeps running with `Profile=on-demand`, and when it may exit. That invocation is *on
//! duty*: it holds the lease in the only row of `tailcar_wake_up`.
//!
//! A writer sends a wake-up between its statement and its commit. So whatever the writer commits, the relay on duty finds a
//! sign of it in one of three places: a recent wake-up, an open transaction, or the outbox. The relay checks them in that
//! order, which is the order in which a job passes them. A wake-up that arrives during the checks raises a counter, and the
//! relay exits only if that counter has not changed.
//!
//! Being on duty gives no right to send; the lease of a lane does that. So a fault here can only delay a job until the next
//! scheduled run.

use std::time::Duration;

use sqlx::PgConnection;
use uuid::Uuid;

use super::on_demand::OnDemand;
use crate::Error;
use crate::fault::FaultPoint;
use crate::job::values::interval;

/// A relay's next statement, or what it has decided. It begins with `Arrive`, which counts its wake-up and tries to take the
/// duty. `received` is the count of wake-ups when its checks began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Arrive,
    /// Renew the lease, and check for a recent wake-up.
    Renew,
    /// Check whether a writer has an open transaction.
    AskForWriters {
        received: i64,
    },
    /// Check whether any job runs or is due soon.
    AskForWork {
        received: i64,
    },
    /// Give the duty up, unless another wake-up has arrived.
    Leave {
        received: i64,
    },
    /// The relay is still needed. It renews its lease after a pause.
    Stay,
    /// The relay exits, because no work is expected or another relay is on duty.
    Exit,
}

/// One invocation's claim to the duty.
#[derive(Debug)]
pub struct Duty<'a> {
    settings: &'a OnDemand,
    destinations: &'a [String],
    /// The ids of the messages that have started this invocation. A scheduled run has none.
    wake_ups: Vec<String>,
    holder: String,
}

impl<'a> Duty<'a> {
    pub fn new(settings: &'a OnDemand, destinations: &'a [String], wake_ups: Vec<String>) -> Self {
        let holder = wake_ups.first().cloned().unwrap_or_else(|| Uuid::new_v4().to_string());
        Self { settings, destinations, wake_ups, holder }
    }

    /// Runs the statement of `step`, and returns the next.
    pub async fn advance(&self, db: &mut PgConnection, step: Step, lease: Duration) -> Result<Step, Error> {
        let next = match step {
            Step::Arrive => self.arrive(db, lease).await,
            Step::Renew | Step::Stay => self.renew(db, lease).await,
            Step::AskForWriters { received } => Self::ask_for_writers(db, received).await,
            Step::AskForWork { received } => self.ask_for_work(db, received).await,
            Step::Leave { received } => self.leave(db, received).await,
            Step::Exit => Ok(Step::Exit),
        };
        // If the database's default isolation is above read committed, and two relays update the row at once, the second is
        // refused. It then repeats its step.
        next.or_else(|error| if is_serialization_failure(&error) { Ok(step) } else { Err(error) })
    }

    /// Takes the duty if its lease has ended, and in two cases even if it has not:
    ///
    /// - A scheduled run always takes over. Otherwise a holder that has died would make it skip its minute.
    /// - So does a run whose wake-up is the one that started the holder. SQS delivers that message again because the holder has
    ///   died.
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
