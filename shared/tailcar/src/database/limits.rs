//! Stores each destination's limits on concurrency, order and rate in the database, as the running release declares them. Relays
//! and workers go by those stored limits when they decide which waiting jobs may start.
//!
//! A release also writes a row for each of its destinations that has no limits, and that is how limits are removed. So a pipeline
//! cannot remove the limits of a destination that it does not have.

use std::time::Duration;

use serde::Serialize;
use sqlx::PgExecutor;

use crate::Error;
use crate::fault::FaultPoint;
use crate::job::identity::sha256_hex;
use crate::job::limit::{Limits, Turns};
use crate::job::values::{interval, interval_text};

/// How long the limits that were written ahead of a deploy are protected against the old release. If the new release has not
/// started and renewed them by then, the old release removes them again.
const DEPLOY_TIME: Duration = Duration::from_mins(10);

/// A destination's limits on concurrency, order and rate, in the form in which they are stored in `tailcar_limit`.
#[derive(Clone, Debug, Serialize)]
pub struct Declaration {
    pub(super) destination: String,
    concurrency: Option<u32>,
    in_order: bool,
    quiet: Option<String>,
    at_most: Option<String>,
    group_rate: Option<u32>,
    group_period: Option<String>,
    rate: Option<u32>,
    period: Option<String>,
    // Leaving this out keeps the digests of the other limits as earlier releases stored them.
    #[serde(skip_serializing_if = "Option::is_none")]
    replaces: Option<Vec<&'static str>>,
    pub(super) digest: String,
    #[serde(skip)]
    limits: Limits,
}

impl Declaration {
    pub fn new(destination: &str, limits: Limits) -> Self {
        Self::with_job_types(destination, limits, &[])
    }

    /// A `latest` limit that names no job types replaces `job_types`.
    pub fn with_job_types(destination: &str, limits: Limits, job_types: &[&'static str]) -> Self {
        let Limits { turns, group_rate, destination_rate } = limits;
        let (concurrency, latest) = match turns {
            None => (None, None),
            Some(Turns::Concurrency(jobs)) => (Some(jobs), None),
            Some(Turns::InOrder) => (Some(1), None),
            Some(Turns::Latest { quiet, at_most, replaces }) => {
                (Some(1), Some((quiet, at_most, if replaces.is_empty() { job_types } else { replaces })))
            }
        };
        let declaration = Self {
            destination: destination.to_owned(),
            concurrency,
            in_order: turns == Some(Turns::InOrder),
            quiet: latest.map(|(quiet, ..)| interval_text(quiet)),
            at_most: latest.map(|(_, at_most, _)| interval_text(at_most)),
            group_rate: group_rate.map(|rate| rate.jobs),
            group_period: group_rate.map(|rate| interval_text(rate.period)),
            rate: destination_rate.map(|rate| rate.jobs),
            period: destination_rate.map(|rate| interval_text(rate.period)),
            replaces: latest.map(|(.., replaces)| replaces.to_vec()),
            digest: String::new(),
            limits,
        };
        Self { digest: sha256_hex(serde_json::json!(declaration).to_string().as_bytes()), ..declaration }
    }

    pub(super) fn log(&self) {
        let Limits { turns, group_rate, destination_rate } = self.limits;
        let latest = match turns {
            Some(Turns::Latest { quiet, at_most, .. }) => Some(format!("{quiet:?}, at most {at_most:?}")),
            _ => None,
        };
        let [group_rate, destination_rate] = [group_rate, destination_rate]
            .map(|rate| rate.map(|rate| format!("{} in {:?}", rate.jobs, rate.period)));
        let Self { destination, concurrency, in_order, .. } = self;
        tracing::info!(
            concurrency,
            in_order,
            latest,
            replaces = self.replaces.as_ref().map(|names| names.join(", ")),
            group_rate,
            destination_rate,
            "the limits of {destination} have changed"
        );
    }
}

/// Writes the limits of those destinations that have none yet. This is for a release that is about to start, so that its first
/// jobs do not run without their limits.
pub async fn add_missing(db: impl PgExecutor<'_>, declarations: &[Declaration]) -> Result<(), Error> {
    let changed = sqlx::query_scalar!(
        r#"
        -- limits::write
        with written as (
            insert into tailcar_outbox.tailcar_limit as known
                   (destination, concurrency, in_order, quiet, at_most, group_rate, group_period, rate, period, replaces, digest,
                    held_until, is_provisional, applied_until)
            select *, now() + $2::interval, true,
                   -- Where there was no limit and is none, no job has to be looked at.
                   case when coalesce(concurrency, group_rate, rate) is null then timestamptz 'infinity' else '-infinity' end
              from jsonb_to_recordset($1) as (destination text, concurrency integer, in_order boolean, quiet interval,
                                              at_most interval, group_rate integer, group_period interval, rate integer,
                                              period interval, replaces text[], digest text)
             order by destination
                on conflict (destination) do update
               set (concurrency, in_order, quiet, at_most, group_rate, group_period, rate, period, replaces, digest,
                    held_until)
                       = (excluded.concurrency, excluded.in_order, excluded.quiet, excluded.at_most, excluded.group_rate,
                          excluded.group_period, excluded.rate, excluded.period, excluded.replaces, excluded.digest,
                          excluded.held_until),
                   is_provisional = true,
                   applied_until = '-infinity'
             where not known.is_limited and known.digest <> excluded.digest
            returning destination, digest, is_limited
        )
        select destination as "destination!"
          from written
          left join tailcar_outbox.tailcar_limit as before using (destination)
         where coalesce(before.digest <> written.digest, written.is_limited)
        "#,
        serde_json::json!(declarations),
        interval(DEPLOY_TIME),
    )
    .fetch_all(db)
    .fault_point("limits::write")
    .await?;
    for new in declarations.iter().filter(|new| changed.contains(&new.destination)) {
        new.log();
    }
    Ok(())
}
