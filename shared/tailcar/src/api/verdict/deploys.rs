//! Reports what a deploy or a move of the database has left unfinished: releases that disagree, and sequences that are behind.

use chrono::{DateTime, TimeDelta, Utc};
use sqlx::PgExecutor;

use super::{Evidence, Finding, Kind, Severity};
use crate::Error;
use crate::api::format::duration;
use crate::fault::FaultPoint;

/// Two releases may run side by side for this long before that is reported. A rolling deploy usually ends sooner.
const DEPLOY_TIME: TimeDelta = TimeDelta::minutes(30);

/// A destination for which live hosts have different declarations, or an event queue for which workers have different URLs.
pub struct Disagreement {
    destination: String,
    since: DateTime<Utc>,
    is_about_limits: bool,
    /// Which workers have which URL.
    urls: Option<String>,
}

impl Disagreement {
    pub fn stops_sending_to(&self, queue: &str) -> bool {
        self.urls.is_some() && self.destination == queue
    }
}

pub async fn disagreements(db: impl PgExecutor<'_>) -> Result<Vec<Disagreement>, Error> {
    let all = sqlx::query_as!(
        Disagreement,
        r#"
        -- pipeline::disagreements
        with live as (select * from tailcar_outbox.tailcar_held_destinations() where held_until > now())
        select destination as "destination!", min(greatest(one.began_at, other.began_at)) as "since!",
               bool_or(one.limits <> other.limits) as "is_about_limits!", null::text as urls
          from live as one
          join live as other using (destination)
         where one.digest < other.digest
         group by destination
         union all
        select destination, now(), false, string_agg(names || ': ' || url, '; ' order by url)
          from tailcar_outbox.lane
         cross join lateral (select min(url) as url, string_agg(name, ', ' order by name) as names
                               from tailcar_outbox.tailcar_senders(senders)
                              group by queue) as camp
         group by destination
        having count(*) > 1
         order by 1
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
    let lasting = evidence.disagreements.iter().filter_map(|each| match &each.urls {
        Some(urls) => Some(of_urls(&each.destination, urls)),
        None => of_disagreement(each, evidence.now - each.since),
    });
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

fn of_urls(queue: &str, urls: &str) -> Finding {
    let summary = format!("No worker sends to {queue}, since they disagree about its URL");
    let advice = format!(
        "{urls}. Stop the workers whose URL is wrong, or correct their --send-to. The events wait until then."
    );
    let finding = Finding::new(Kind::Disagreement, summary, &advice);
    Finding { severity: Severity::Error, ..finding }.in_destination(queue).linking("/pipeline/workers")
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
