//! After the faults: lets everything finish, then counts what was lost, incomplete or done twice.
//!
//! A job that used up its attempts because of the faults is redriven once. Afterwards a job may be dead only
//! if it was meant to fail.

use std::time::Duration;

use serde_json::{Map, Value, json};
use system_tests::functions::{Consumers, Functions};
use system_tests::{Result, invariants};
use tokio::time::Instant;

use crate::site::{Site, lock};

const DATASET: &str = "us8";
const RECOVERY_MAX: Duration = Duration::from_mins(1);
const REDRIVEN_MAX: usize = 1_000;
/// Dead jobs that were not meant to fail.
const VICTIMS: &str = "select job_id from jobs where status = 'DEAD' and dead_reason <> 'STALE' \
                       and coalesce(payload ->> 'behave', 'succeed') not in ('fail', 'refuse', 'kill', 'panic') \
                       order by job_id";
/// Shows that each way to finish was used.
const FINISHED: [(&str, &str); 3] = [
    (
        "own_transactions",
        "select count(*) from (select from subject_effect group by xmin::text having count(*) = 1) tx",
    ),
    (
        "shared_transactions",
        "select count(*) from (select from subject_effect group by xmin::text having count(*) > 1) tx",
    ),
    ("external_jobs", "select count(distinct job_id) from subject_call"),
];

/// Waits until everything at `site` is finished. Returns the figures and the violations.
pub async fn close(site: Site) -> (Value, Vec<String>) {
    let (figures, mut violations) = match rest(&site).await {
        Ok(found) => found,
        Err(error) => (Value::Null, vec![error.to_string()]),
    };
    let name = site.name;
    if violations.is_empty() {
        violations.extend(site.world.end().await.err().map(|error| error.to_string()));
    }
    (figures, violations.into_iter().map(|violation| format!("{name}: {violation}")).collect())
}

async fn rest(site: &Site) -> Result<(Value, Vec<String>)> {
    recovered(site).await?;
    let done_amid_faults = site.world.count("select count(*) from jobs where status = 'SUCCEEDED'").await?;
    // Includes the messages of functions that no longer run.
    site.time_passes(Duration::ZERO).await?;
    let mut functions = Functions::new(&site.world, site.consumers);
    functions.settle().await?;
    let redriven = redrive_victims(site, &mut functions).await?;
    let mut broken = match site.consumers {
        Consumers::Subject | Consumers::Starter => invariants::broken_with_subject(&site.world.db).await?,
        Consumers::Product => invariants::broken_with_market(&site.world).await?,
    };
    let counts = *lock(&site.counts);
    if counts.bad_answers > 0 {
        broken.push("a function returned the id of a message that was not in its batch".to_owned());
    }
    if counts.deliveries == 0 {
        broken.push("no message was delivered while faults were active".to_owned());
    }
    if site.world.wake_ups.is_some() && done_amid_faults == 0 {
        broken.push("wake-ups alone have led to no finished job".to_owned());
    }
    let mut figures = figures(site).await?;
    figures.insert("done_amid_faults".to_owned(), json!(done_amid_faults));
    figures.insert("redriven_in_calm".to_owned(), json!(redriven));
    if site.consumers == Consumers::Subject {
        for (name, query) in FINISHED {
            figures.insert(name.to_owned(), json!(site.world.count(query).await?));
        }
    }
    for (name, count) in verdict(site).await? {
        if count != 0 {
            broken.push(format!("{name}: {count}"));
        }
        figures.insert(name.to_owned(), json!(count));
    }
    Ok((Value::Object(figures), broken))
}

/// Waits for the server, which may be recovering from its last crash.
async fn recovered(site: &Site) -> Result<()> {
    let started = Instant::now();
    while let Err(error) = sqlx::query("select").execute(&site.world.db).await {
        if started.elapsed() > RECOVERY_MAX {
            return Err(error.into());
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

/// Redrives the jobs that died because of the faults. Returns how many.
async fn redrive_victims(site: &Site, functions: &mut Functions<'_>) -> Result<usize> {
    let victims: Vec<String> = sqlx::query_scalar(VICTIMS).fetch_all(&site.world.db).await?;
    for ids in victims.chunks(REDRIVEN_MAX) {
        let request = json!({ "action": "redrive", "job_ids": ids, "who": "chaos", "why": "test" });
        functions.invoke("operator", request).await?;
    }
    if !victims.is_empty() {
        functions.settle().await?;
    }
    Ok(victims.len())
}

/// The figures that must be zero.
async fn verdict(site: &Site) -> Result<[(&'static str, i64); 5]> {
    let (applied_twice, contradictions) = effects(site).await?;
    let victims: Vec<String> = sqlx::query_scalar(VICTIMS).fetch_all(&site.world.db).await?;
    Ok([
        ("lost", lost(site).await?),
        ("partial", partial(site).await?),
        ("applied_twice", applied_twice),
        ("contradictions", contradictions),
        ("dead_without_a_reason", i64::try_from(victims.len())?),
    ])
}

/// Jobs that were reported as committed but do not exist, and jobs that are not finished.
async fn lost(site: &Site) -> Result<i64> {
    let db = &site.world.db;
    let promised: Vec<_> = match site.consumers {
        Consumers::Subject | Consumers::Starter => lock(&site.promised).iter().cloned().collect(),
        Consumers::Product => audit::implied_jobs(db, DATASET).await?,
    };
    let absent = audit::absent(db, &promised).await?.len();
    let unfinished = site.world.count("select count(*) from jobs where finished_at is null").await?;
    Ok(i64::try_from(absent)? + unfinished)
}

/// Jobs that are not in exactly one state table, states without their job, and rows without their object in the bucket.
async fn partial(site: &Site) -> Result<i64> {
    let absent_objects = site.world.absent_objects().await?.len();
    Ok(site.world.count(invariants::NOT_IN_ONE_STATE).await? + i64::try_from(absent_objects)?)
}

/// Effects that exist more than once, and effects that do not follow from the committed data.
async fn effects(site: &Site) -> Result<(i64, i64)> {
    match site.consumers {
        Consumers::Subject | Consumers::Starter => {
            let twice = "select count(*) - count(distinct job_id) from subject_effect";
            Ok((site.world.count(twice).await?, 0))
        }
        Consumers::Product => {
            let found = audit::miscounted(&site.world.db).await?;
            let contradictions = found.unexplained + found.outdated_explanations + found.outdated_items;
            Ok((found.mention_buckets, contradictions))
        }
    }
}

async fn figures(site: &Site) -> Result<Map<String, Value>> {
    let count = async |query| site.world.count(query).await;
    let counts = *lock(&site.counts);
    let figures = json!({
        "site": site.name,
        "jobs": count("select count(*) from job").await?,
        "succeeded": count("select count(*) from jobs where status = 'SUCCEEDED'").await?,
        "dead": count("select count(*) from jobs where status = 'DEAD'").await?,
        "failure_jobs": count("select count(death) from job").await?,
        "in_groups": count("select count(group_name) from job").await?,
        "events": count("select count(*) from integration_event").await?,
        "requeues": count("select coalesce(sum(requeue_count), 0)::bigint from tailcar_job_detail").await?,
        "redrives": count("select coalesce(sum(redrive_generation), 0)::bigint from tailcar_job_detail").await?,
        "artifacts": count("select count(*) from artifact where state = 'REFERENCED'").await?,
        "artifacts_reclaimed": count("select count(*) from artifact where state = 'RECLAIMED'").await?,
        "attempts": count("select coalesce(sum(attempt_count), 0)::bigint from jobs").await?,
        "deliveries": counts.deliveries,
        "failed_batches": counts.failed_batches,
        "commits_lost": site.database.lost_responses(),
        "sqs_calls_disturbed": site.queues.disturbed(),
        "happened": lock(&site.happened).clone(),
    });
    match figures {
        Value::Object(figures) => Ok(figures),
        other => Err(format!("no figures: {other}").into()),
    }
}
