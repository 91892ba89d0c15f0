//! Records who runs an outbox's jobs: a process on a developer's machine, or production, which is a stack or workers.
//!
//! A local run checks this mark, so that a laptop whose `DATABASE_URL` still points at production does not take production's
//! jobs.

#[cfg(feature = "lambda")]
pub(crate) mod stacks;

use std::time::Duration;

use sqlx::PgExecutor;
use sqlx::types::Uuid;

use crate::Error;
use crate::fault::FaultPoint;
use crate::job::values::{interval, milliseconds};

/// The `application_name` of a local run's relay. The triggers on the table `lane` use it to tell that relay from a stack's.
pub const LOCAL_RELAY: &str = "tailcar local run";
/// The `application_name` of `manage.py tailcar worker --reload`.
const DEVELOPMENT_WORKER: &str = "tailcar development worker";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum Runner {
    Local,
    Stack,
}

/// Marks the outbox as local, unless it is marked already or a relay has ever run on it. Returns who runs its jobs now.
pub async fn mark_local(db: impl PgExecutor<'_>) -> Result<Runner, Error> {
    let is_local = sqlx::query_scalar!(
        r#"
        -- runner::mark_local
        with marked as (
            insert into tailcar_outbox.tailcar_runner as known (is_local)
            select true
             where not exists (select from tailcar_outbox.tailcar_runner)
               and not exists (select from tailcar_outbox.lane)
                -- Changes nothing, but returns the row of whoever was faster.
                on conflict (only_row) do update set is_local = known.is_local
            returning is_local
        )
        select coalesce((table marked), (select is_local from tailcar_outbox.tailcar_runner), false) as "is_local!"
        "#
    )
    .fetch_one(db)
    .fault_point("runner::mark_local")
    .await?;
    Ok(if is_local { Runner::Local } else { Runner::Stack })
}

/// Marks the outbox as belonging to production, which ends any local run on it. Every migrator in Lambda and every worker calls
/// this.
///
/// On the connection of a development worker, it has the effect of [`mark_local`] instead.
pub async fn mark_deployed(db: impl PgExecutor<'_>) -> Result<(), Error> {
    sqlx::query!(
        r#"
        -- runner::mark_deployed
        insert into tailcar_outbox.tailcar_runner as known (is_local)
        values (current_setting('application_name') = $1 and not exists (select from tailcar_outbox.lane))
            on conflict (only_row) do update set is_local = known.is_local and current_setting('application_name') = $1
        "#,
        DEVELOPMENT_WORKER,
    )
    .execute(db)
    .fault_point("runner::mark_deployed")
    .await?;
    Ok(())
}

/// Returns how long ago the relay of a stack last ran, or `None` if none ever has. The outbox's mark cannot tell whether a stack
/// is still there, because the mark stays after the stack is deleted.
pub async fn since_relay(db: impl PgExecutor<'_>) -> Result<Option<Duration>, Error> {
    let since = sqlx::query_scalar!(
        r#"
        -- runner::since_relay
        select (extract(epoch from now() - max(relayed_at)) * 1000)::bigint from tailcar_outbox.lane
        "#
    )
    .fetch_one(db)
    .fault_point("runner::since_relay")
    .await?;
    Ok(since.map(milliseconds))
}

/// Says which worker acts as the reconciler, which looks for lost jobs: the calling worker or another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reconciler {
    This,
    Another { retention: Option<Duration> },
}

/// Makes `worker` the reconciler for the duration `term`, unless another worker's term has not ended yet. In that case it returns
/// the other worker's retention, so that the caller can warn if its own is different.
pub(crate) async fn volunteer(
    db: impl PgExecutor<'_>,
    worker: Uuid,
    term: Duration,
    retention: Duration,
) -> Result<Reconciler, Error> {
    let other = sqlx::query_scalar!(
        r#"
        -- runner::volunteer
        with chosen as (
            update tailcar_outbox.tailcar_runner
               set reconciler = $1, reconciles_until = now() + $2, retention = $3
             where reconciler is null or reconciler = $1 or reconciles_until <= now()
            returning true
        )
        select (extract(epoch from retention) * 1000)::bigint from tailcar_outbox.tailcar_runner where not exists (table chosen)
        "#,
        worker,
        interval(term),
        interval(retention),
    );
    let other = other.fetch_optional(db).fault_point("runner::volunteer").await?;
    Ok(other
        .map_or(Reconciler::This, |retention| Reconciler::Another { retention: retention.map(milliseconds) }))
}
