//! Reports what a deploy or a move of the database has left unfinished: releases that disagree, and sequences that are behind.

use chrono::{DateTime, TimeDelta, Utc};
use sqlx::PgExecutor;

use super::{Evidence, Finding, Kind};
use crate::Error;
use crate::api::format::duration;
use crate::fault::FaultPoint;

/// Two releases may run side by side for this long before that is reported. A rolling deploy usually ends sooner.
const DEPLOY_TIME: TimeDelta = TimeDelta::minutes(30);

/// A destination for which live hosts have different declarations.
pub struct Disagreement {
    destination: String,
    since: DateTime<Utc>,
    is_about_limits: bool,
}

pub async fn disagreements(db: impl PgExecutor<'_>) -> Result<Vec<Disagreement>, Error> {
    let all = sqlx::query_as!(
        Disagreement,
        r#"
        -- pipeline::disagreements
        with live as (select * from tailcar_outbox.tailcar_held_destinations() where held_until > now())
        select destination as "destination!", min(greatest(one.began_at, other.began_at)) as "since!",
               bool_or(one.limits <> other.limits) as "is_about_limits!"
          from live as one
          join live as other using (destination)
         where one.digest < other.digest
         group by destination
         order by destination
        "#
    );
    Ok(all.fetch_all(db).fault_point("pipeline::disagreements").await?)
}

/// Returns the sequences that are behind their rows. A sample is enough, since a move leaves them behind nearly all rows.
pub async fn lagging_sequences(db: impl PgExecutor<'_>) -> Result<Vec<String>, Error> {
    let names = sqlx::query_scalar!(
        r#"
        -- pipeline::lagging_sequences
        select name as "name!" from tailcar_outbox.tailcar_lagging_sequences(1000)
        "#
    );
    Ok(names.fetch_all(db).fault_point("pipeline::lagging_sequences").await?)
}

pub fn findings(evidence: &Evidence) -> impl Iterator<Item = Finding> {
    let lasting =
        evidence.disagreements.iter().filter_map(|each| of_disagreement(each, evidence.now - each.since));
    lasting.chain(of_sequences(&evidence.lagging_sequences))
}

fn of_disagreement(
    Disagreement { destination, is_about_limits, .. }: &Disagreement,
    age: TimeDelta,
) -> Option<Finding> {
    (age > DEPLOY_TIME).then(|| {
        let subject = if *is_about_limits { "limits" } else { "job types, schedules or failure jobs" };
        let age = duration(age.num_seconds().unsigned_abs());
        let summary = format!("Releases have disagreed about the {subject} of {destination} for {age}");
        let advice = "Among the hosts that run it, the most recently started release wins. Finish the deploy, so that every fleet \
                      has the same pipeline.";
        Finding::new(Kind::Disagreement, summary, advice).in_destination(destination).linking("/pipeline/workers")
    })
}

fn of_sequences(names: &[String]) -> Option<Finding> {
    (!names.is_empty()).then(|| {
        let advice = format!(
            "New jobs can overtake older jobs in their group. Run `tailcar migrate`, which advances {}.",
            names.join(", ")
        );
        Finding::new(
            Kind::Sequence,
            "A sequence is behind its rows, for example after logical replication".to_owned(),
            &advice,
        )
    })
}
