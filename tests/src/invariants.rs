//! What must hold when everything has finished, whatever was killed before.

use sqlx::PgPool;

use crate::Result;
use crate::effects;
use crate::world::World;

/// A property, and a query that counts its violations.
type Invariant = (&'static str, &'static str);

/// The protocol's invariants.
const PROTOCOL: [Invariant; 7] = [
    ("every committed job is terminal", "select count(*) from job where status not in ('SUCCEEDED', 'DEAD')"),
    (
        "no event without a job, except those for others",
        "select count(*) from outbox_event e where event_type <> 'tailcar-event' \
         and not exists (select from job where job.job_id = e.job_id)",
    ),
    (
        "no job without an event of its generation, unless it was cancelled before that was sent",
        "select count(*) from job where not exists (select from outbox_event e where e.job_id = job.job_id \
         and e.redrive_generation = job.redrive_generation) and dead_reason is distinct from 'CANCELLED'",
    ),
    (
        "no job that has ended holds a turn",
        "select count(*) from tailcar_turn where state not in ('dead', 'left')",
    ),
    ("no event waits", "select count(*) from outbox_event where status = 'NEW'"),
    (
        "the sums agree",
        "select abs((select count(*) from job) - (select count(*) from job where status in ('SUCCEEDED', 'DEAD'))) \
              + abs((select coalesce(sum(redrive_generation + 1), 0) from job where job_type <> 'tailcar-event') \
                    - (select count(*) from job where dead_reason = 'CANCELLED' and job_id not in (select job_id from outbox_event)) \
                    - (select count(*) from outbox_event where event_type <> 'tailcar-event'))",
    ),
    (
        "every artifact that a row names has its own",
        "select count(*) from job left join artifact on key = artifact_key where artifact_key is not null \
         and state is distinct from 'REFERENCED'",
    ),
];

/// Counts the deaths that have not exactly one failure job, and the failure jobs without a death.
pub const UNMATCHED_DEATHS: &str = "select count(*) from subject_death \
    full join (select death ->> 'job_id' as job_id, (death -> 'redrive_generation')::integer as redrive_generation, \
                      count(*) as failure_jobs from job where death is not null group by 1, 2) as enqueued \
         using (job_id, redrive_generation) \
   where subject_death.job_id is null or failure_jobs is distinct from 1";

/// Further invariants for test jobs.
const SUBJECT: [Invariant; 7] = [
    ("each death has exactly one failure job", UNMATCHED_DEATHS),
    (
        "a failure job has succeeded, unless its dead job was redriven",
        "select count(*) from job as failure join job as dead on dead.job_id = failure.death ->> 'job_id' \
         where failure.status <> 'SUCCEEDED' and dead.redrive_generation = (failure.death -> 'redrive_generation')::integer",
    ),
    ("no group ran more jobs than its limit", "select count(*) from subject_excess"),
    (
        "every job that succeeded had its effect exactly once, or none but a call outside",
        "select count(*) from job where status = 'SUCCEEDED' \
         and case (select count(*) from subject_effect effect where effect.job_id = job.job_id) when 1 then false \
             when 0 then not exists (select from subject_call call where call.job_id = job.job_id) else true end",
    ),
    (
        "a job is dead only if it was meant to fail, or for what a fault or a person did to it",
        "select count(*) from job where dead_reason not in ('ATTEMPTS_EXHAUSTED', 'CANCELLED', 'UNSENDABLE') \
         and payload ->> 'behave' not in ('panic', 'refuse', 'stale') and death is null",
    ),
    (
        "no job that failed had an effect",
        "select count(*) from subject_effect effect join job using (job_id) where status <> 'SUCCEEDED'",
    ),
    (
        "a follow-up is there exactly when its parent had its effect",
        "select count(*) from (select payload ->> 'name' || '-follow-up' as name, payload ->> 'number' as number, job_id \
           from job join subject_effect using (job_id) where payload ->> 'behave' = 'follow-up' and death is null) as parent \
         full join (select payload ->> 'name' as name, payload ->> 'number' as number, job_id from job \
           where payload ->> 'name' like '%-follow-up') as child using (name, number) \
         where parent.job_id is null or child.job_id is null",
    ),
];

/// Describes the protocol's invariants that `db` violates.
pub async fn broken(db: &PgPool) -> Result<Vec<String>> {
    check(db, &PROTOCOL).await
}

/// The same for a world with test jobs.
pub async fn broken_with_subject(db: &PgPool) -> Result<Vec<String>> {
    let mut broken = check(db, &PROTOCOL).await?;
    broken.extend(check(db, &SUBJECT).await?);
    Ok(broken)
}

/// The same for a world with a market, whose results must follow from its committed data.
pub async fn broken_with_market(world: &World) -> Result<Vec<String>> {
    let mut broken = check(&world.db, &PROTOCOL).await?;
    broken.extend(effects::wrong(&world.db, &std::fs::read_to_string(world.configuration())?).await?);
    Ok(broken)
}

async fn check(db: &PgPool, invariants: &[Invariant]) -> Result<Vec<String>> {
    let mut broken = Vec::new();
    for (property, query) in invariants {
        let count: i64 = sqlx::query_scalar(*query).fetch_one(db).await?;
        if count != 0 {
            broken.push(format!("violated: {property} ({count})"));
        }
    }
    Ok(broken)
}
