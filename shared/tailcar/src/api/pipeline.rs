//! The pipeline at a glance: what waits, what is in trouble, and what died of which cause.
//!
//! Reads only what is unfinished, new or dead, by partial indexes, and never the history. Counts stop at
//! [`COUNT_MAX`] for each destination, which then means "this many or more".

use std::collections::BTreeSet;

use chrono::{DateTime, Utc};
use futures::future::try_join;
use serde::Serialize;
use sqlx::{PgExecutor, PgPool};
use utoipa::ToSchema;

use super::verdict::{self, Evidence, Finding, RECENT};
use super::waiting::{self, Retrying};
use super::{groups, quarantine, retention, state};
use crate::Error;
use crate::database::runner;
use crate::fault::FaultPoint;
use crate::job::values::unsigned;
use crate::monitor::gauges::{self, COUNT_MAX, LaneHealth};
use crate::monitor::{failing, throughput};

#[derive(Debug, Serialize, ToSchema)]
pub struct Pipeline {
    /// For how long the oldest unfinished job, or unsent integration event, has waited.
    pub oldest_seconds: u64,
    pub destinations: Vec<Destination>,
    /// Dead jobs that wait for a person, by cause.
    pub causes: Vec<Cause>,
    /// Messages in dead-letter queues that belong to no known job.
    pub quarantined_messages: u64,
    /// What needs attention, the most severe first. Empty if the pipeline is healthy.
    pub problems: Vec<Finding>,
    pub read_at: DateTime<Utc>,
    #[serde(skip)]
    pub retrying: Vec<Retrying>,
}

/// A queue and the jobs of its consumer. Counts stop at 2,000.
#[derive(Debug, Serialize, ToSchema)]
pub struct Destination {
    pub destination: String,
    /// Events that were not sent yet.
    pub unsent: u64,
    /// Jobs that are due and neither done nor dead, sent or not.
    pub unfinished: u64,
    /// Of these: claimed by a consumer.
    pub running: u64,
    /// Of these: wait for another attempt.
    pub retrying: u64,
    /// Of these: wait for their turn in a group, or for the destination's rate. That wait is not in `oldest_seconds`.
    pub parked: u64,
    pub oldest_seconds: u64,
    /// Jobs that wait for a person.
    pub dead: u64,
    /// Why nothing is sent at the moment.
    pub trouble: Option<String>,
    /// Jobs that are not due yet.
    pub scheduled: u64,
    pub paused_until: Option<DateTime<Utc>>,
    /// Null if its handler paused it.
    pub paused_by: Option<String>,
    /// Jobs that succeeded, or integration events that were sent, in the last five minutes.
    pub recently_succeeded: u64,
    /// Attempts that failed in the last five minutes.
    pub recently_failed: u64,
}

/// Dead jobs whose errors differ only in numbers, ids and mail addresses.
#[derive(Debug, Serialize, ToSchema)]
pub struct Cause {
    /// Stands for all of them in a redrive or dismissal.
    pub cause: String,
    pub destination: String,
    pub reason: String,
    pub jobs: u64,
    pub first: DateTime<Utc>,
    pub last: DateTime<Utc>,
    /// Of the newest job.
    pub error: Option<String>,
    /// What to do.
    pub advice: &'static str,
    /// The newest 100.
    pub job_ids: Vec<String>,
}

impl Cause {
    pub fn link(&self) -> String {
        format!("/pipeline/causes/{}", self.cause)
    }

    /// Whether its destination has more dead jobs than were counted for `all` causes.
    pub fn is_capped(&self, all: &[Self]) -> bool {
        state::is_capped(
            all.iter().filter(|other| other.destination == self.destination).map(|other| other.jobs).sum(),
        )
    }
}

impl Pipeline {
    pub async fn read(db: &PgPool) -> Result<Self, Error> {
        let counts = async {
            let mut tx = gauges::begin(db).await?;
            let (unfinished, new) =
                (gauges::unfinished(&mut *tx).await?, gauges::new_events(&mut *tx).await?);
            let scheduled = gauges::scheduled(&mut *tx).await?;
            gauges::end(tx).await?;
            Ok((unfinished, new, gauges::lanes(db).await?, scheduled))
        };
        // On a second connection: with thousands of dead jobs the causes take longer than all the rest.
        let (causes, (unfinished, new, lanes, scheduled)) = try_join(causes(db), counts).await?;
        let read_at = now(db).await?;
        let minutes = throughput::since(db, read_at - RECENT).await?;
        let recent = || minutes.iter().filter(|minute| minute.start >= read_at - RECENT);
        let names: BTreeSet<&String> = (unfinished.iter().map(|jobs| &jobs.destination))
            .chain(new.iter().map(|events| &events.destination))
            .chain(lanes.iter().map(|lane| &lane.destination))
            .chain(causes.iter().map(|cause| &cause.destination))
            .chain(scheduled.keys())
            .collect();
        let destination = |name: &String| {
            let jobs = || unfinished.iter().filter(|jobs| jobs.destination == *name);
            let in_state = |state| jobs().filter(|jobs| jobs.status == state).map(|jobs| jobs.count).sum();
            let unsent = new.iter().find(|events| events.destination == *name);
            let ages = jobs().map(|jobs| jobs.oldest).chain(unsent.map(|events| events.oldest_for_others));
            let lane = lanes.iter().find(|lane| lane.destination == *name);
            let parked = jobs().map(|jobs| jobs.parked).sum();
            Destination {
                destination: name.clone(),
                unsent: unsent.map_or(0, |events| events.count),
                unfinished: jobs().map(|jobs| jobs.count).sum(),
                running: in_state("CLAIMED"),
                retrying: in_state("RETRY"),
                parked,
                oldest_seconds: ages.max().unwrap_or_default().as_secs(),
                dead: causes.iter().filter(|cause| cause.destination == *name).map(|cause| cause.jobs).sum(),
                trouble: match lane {
                    Some(lane) => trouble(lane),
                    // A relay declares all its lanes at once.
                    None => ((unsent.is_some() || parked > 0) && !lanes.is_empty())
                        .then(|| UNKNOWN_DESTINATION.to_owned()),
                },
                scheduled: scheduled.get(name).copied().unwrap_or(0),
                paused_until: lane.and_then(|lane| lane.paused_until),
                paused_by: lane.and_then(|lane| lane.paused_by.clone()),
                recently_succeeded: recent().map(|minute| minute.succeeded(name)).sum(),
                recently_failed: recent().map(|minute| minute.failed(name)).sum(),
            }
        };
        let destinations: Vec<_> = names.into_iter().map(destination).collect();
        let those = |is_wanted: fn(&Destination) -> bool| {
            let wanted = destinations.iter().filter(|each| is_wanted(each));
            wanted.map(|each| each.destination.as_str()).collect::<Vec<_>>()
        };
        let pause_reasons = waiting::pause_reasons(db, &those(|each| each.paused_by.is_some())).await?;
        let pipeline = Self {
            retrying: waiting::retrying(db, &those(|each| each.retrying > 0)).await?,
            oldest_seconds: destinations.iter().map(|each| each.oldest_seconds).max().unwrap_or(0),
            destinations,
            causes,
            quarantined_messages: gauges::quarantined(db).await?,
            problems: Vec::new(),
            read_at,
        };
        let evidence = Evidence {
            failing: failing::attempts(db).await?,
            pause_reasons,
            removed_destinations: removed_destinations(db).await?,
            // Without a lane, nothing has run yet.
            may_have_stack: lanes.is_empty() || runner::since_relay(db).await?.is_some(),
            blocked_groups: groups::blocked(db).await?,
            failed_starts: failing::starts(db).await?,
            quarantined: quarantine::recently_seen(db).await?,
            last_reconciled: minutes.last().map(|minute| minute.start),
            janitor_caught_up_at: retention::caught_up_at(db).await?,
            oldest_snapshot: retention::oldest_snapshot(db).await?,
        };
        Ok(Self { problems: verdict::findings(&pipeline, &evidence), ..pipeline })
    }
}

/// The database's time, which all times in rows are relative to.
pub async fn now(db: impl PgExecutor<'_>) -> Result<DateTime<Utc>, Error> {
    let now = sqlx::query_scalar!("-- pipeline::now\nselect now() as \"now!\"");
    Ok(now.fetch_one(db).fault_point("pipeline::now").await?)
}

/// The destinations that earlier code has declared, and the running code does not. Empty while no code runs.
///
/// Each destination has a row of limits, even one that no type names. The types are asked too, since after a rollback
/// they can be back before the limits.
async fn removed_destinations(db: impl PgExecutor<'_>) -> Result<Vec<String>, Error> {
    let removed = sqlx::query_scalar!(
        r#"
        -- pipeline::removed_destinations
        with running as (select destination from tailcar_outbox.tailcar_job_type where held_until > now())
        select destination
          from tailcar_outbox.tailcar_limit
         where held_until < now() and exists (table running) and destination not in (table running)
        "#
    );
    Ok(removed.fetch_all(db).fault_point("pipeline::removed_destinations").await?)
}

/// The trouble of a destination that has work but no lane.
pub(super) const UNKNOWN_DESTINATION: &str = "no pipeline has run this destination";

fn trouble(lane: &LaneHealth) -> Option<String> {
    if lane.failures > 0 {
        let error = lane.error.as_deref().unwrap_or("unknown");
        return Some(format!("its queue failed {} times in a row: {error}", lane.failures));
    }
    lane.is_paused.then(|| match &lane.paused_by {
        Some(who) => format!("paused by {who}"),
        None => "paused: a handler said that what it calls is busy".to_owned(),
    })
}

/// The causes with the most jobs first, among the newest [`COUNT_MAX`] dead jobs of each destination.
///
/// Written like the [`gauges`], whose comment explains the limits.
pub async fn causes(db: impl PgExecutor<'_>) -> Result<Vec<Cause>, Error> {
    let rows = sqlx::query!(
        r#"
        -- pipeline::causes
        with recursive place (destination) as (
            (select destination from tailcar_outbox.job where dead_reason <> 'STALE' and dismissed_at is null order by 1 limit 1)
            union all
            select (select destination
                      from tailcar_outbox.job
                     where dead_reason <> 'STALE' and dismissed_at is null and destination > place.destination
                     order by 1
                     limit 1)
              from place
             where place.destination is not null
        )
        select cause as "cause!", destination as "destination!", dead_reason as "reason!", count(*) as "jobs!",
               min(finished_at) as "first!", max(finished_at) as "last!",
               (array_agg(last_error order by finished_at desc))[1] as error,
               (array_agg(job_id order by finished_at desc))[:100] as "job_ids!"
          from place
         cross join lateral (select job_id, dead_reason, finished_at, last_error,
                                    tailcar_outbox.tailcar_cause(destination, dead_reason, last_error) as cause
                               from tailcar_outbox.job
                              where dead_reason <> 'STALE'
                                and dismissed_at is null
                                and destination = place.destination
                              order by finished_at desc
                              limit (select $1::bigint)) as newest
         group by cause, destination, dead_reason
         order by count(*) desc, max(finished_at) desc
        "#,
        COUNT_MAX,
    )
    .fetch_all(db)
    .fault_point("pipeline::causes")
    .await?;
    let causes = rows.into_iter().map(|row| Cause {
        cause: row.cause,
        destination: row.destination,
        advice: advice(&row.reason),
        reason: row.reason,
        jobs: unsigned(row.jobs),
        first: row.first,
        last: row.last,
        error: row.error,
        job_ids: row.job_ids,
    });
    Ok(causes.collect())
}

/// What helps against each reason.
pub fn advice(reason: &str) -> &'static str {
    match reason {
        "ATTEMPTS_EXHAUSTED" => {
            "Every attempt failed. Remove the cause, then redrive if its calls are safe to repeat."
        }
        "UNSENDABLE" => "Its message can never be sent. Correct what the error names, then redrive.",
        "ARTIFACT_MISSING" => "The object that it reads is gone. Dismiss it, or collect the window again.",
        "EXPIRED" => "It waited too long. Redrive if the result is still wanted, else dismiss.",
        "BAD_EVENT" => {
            "Its handler published an event that SQS cannot take. Correct the handler, then redrive."
        }
        "BAD_PAYLOAD" | "UNKNOWN_JOB_TYPE" | "JOB_CONFLICT" => {
            "The job was written wrongly. Correct the writer. Redrive if the handler can read it now."
        }
        "TRANSACTION_ENDED" => {
            "Its handler committed or rolled back, and what it committed stays. Correct both, then redrive."
        }
        _ => "The handler reported a permanent failure. Fix the cause and redrive, or dismiss.",
    }
}

/// What a person did with jobs.
#[derive(Debug, Serialize, ToSchema)]
pub struct Action {
    pub action_id: i64,
    pub acted_at: DateTime<Utc>,
    /// `REDRIVE`, `DISMISS`, `CANCEL`, `RUN_NOW`, `PAUSE` or `RESUME`.
    pub action: String,
    /// Nothing was changed.
    pub dry_run: bool,
    pub who: String,
    pub why: String,
    /// How many jobs had which outcome.
    pub result: serde_json::Value,
    /// The destination that was paused or resumed.
    pub destination: Option<String>,
    /// The first three jobs that it changed, or would have.
    pub job_ids: Vec<String>,
}

/// The newest 100 actions.
pub async fn actions(db: impl PgExecutor<'_>) -> Result<Vec<Action>, Error> {
    let actions = sqlx::query_as!(
        Action,
        r#"
        -- pipeline::actions
        select action_id, acted_at, action, dry_run, who, why, selection ->> 'destination' as destination,
               (select coalesce(jsonb_object_agg(outcome, jsonb_array_length(jobs)), '{}')
                  from jsonb_each(result) as each (outcome, jobs)
                 where jobs <> '[]') as "result!",
               array(select coalesce(job ->> 'job_id', job #>> '{}')
                       from jsonb_path_query(coalesce(result -> 'redriven', result -> 'dismissed', result -> 'cancelled',
                                                      result -> 'woken'), '$[0 to 2]') as job) as "job_ids!"
          from tailcar_outbox.operator_action
         order by action_id desc
         limit 100
        "#
    )
    .fetch_all(db)
    .fault_point("pipeline::actions")
    .await?;
    Ok(actions)
}
