//! Records who runs an outbox's jobs: a process on a developer's machine, or production, which is a deployment on AWS (a *stack*)
//! or workers.
//!
//! The answer is stored in `tailcar_runner`. A pipeline that runs locally for development checks it, so that a laptop whose
//! `DATABASE_URL` still points at production does not take production's jobs.

#[cfg(feature = "lambda")]
pub(crate) mod stacks;

use std::time::Duration;

use sqlx::PgExecutor;
use sqlx::types::Uuid;

use crate::Error;
use crate::fault::FaultPoint;
use crate::job::values::{interval, milliseconds};

/// The `application_name` with which the relay, which sends the outbox's messages, connects when a pipeline runs locally for
/// development.
///
/// Triggers on the table `lane` record when a relay on AWS has last run, and they ignore a connection with this name.
pub const LOCAL_RELAY: &str = "tailcar local run";
/// The `application_name` of the worker that Django's `manage.py tailcar worker --reload` starts for development. Unlike other
/// workers, it does not mark the database as production.
const DEVELOPMENT_WORKER: &str = "tailcar development worker";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum Runner {
    Local,
    Stack,
}

/// Marks the database as one for development, and returns who runs its jobs now: a developer's process or production.
///
/// An existing mark is not changed. Nor is a database marked if a relay has ever sent its messages, which leaves rows in the
/// table `lane`.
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

/// Marks the database as belonging to production, which makes any pipeline that runs on it locally for development stop. Every
/// worker calls this, and so does the Lambda function that migrates the database at a deploy.
///
/// On the connection of a worker that was started for development, with `manage.py tailcar worker --reload`, it has the effect of
/// [`mark_local`] instead.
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

/// Returns how long ago the relay, the Lambda function that sends the outbox's messages to SQS, last ran, or `None` if it never
/// has.
///
/// This shows whether a deployment on AWS still exists. The mark in `tailcar_runner` does not, because it stays after the
/// deployment is deleted.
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

/// Makes `worker` the *reconciler*, which looks for jobs whose messages were lost, for the duration `term`, unless another worker's
/// term has not ended yet. Returns whether `worker` has the role.
pub(crate) async fn volunteer(db: impl PgExecutor<'_>, worker: Uuid, term: Duration) -> Result<bool, Error> {
    let is_chosen = sqlx::query_scalar!(
        r#"
        -- runner::volunteer
        with chosen as (
            update tailcar_outbox.tailcar_runner
               set reconciler = $1, reconciles_until = now() + $2
             where reconciler is null or reconciler = $1 or reconciles_until <= now()
            returning true
        )
        select exists (table chosen) or not exists (select from tailcar_outbox.tailcar_runner) as "is_chosen!"
        "#,
        worker,
        interval(term),
    );
    Ok(is_chosen.fetch_one(db).fault_point("runner::volunteer").await?)
}
