//! Reports the parents that will not run until somebody acts: a dead part holds them, or nothing releases them.
//!
//! A parent that only waits for unfinished parts is no problem, however long that takes. If the parts are late, they are reported.

use std::collections::{BTreeMap, BTreeSet};

use sqlx::PgPool;

use super::{Evidence, Finding, Kind, RECENT};
use crate::Error;
use crate::api::format::distance;
use crate::api::parents::Parent;
use crate::api::pipeline::Pipeline;
use crate::fault::FaultPoint;
use crate::monitor::gauges::COUNT_MAX;

/// The most parents of a destination that are examined for each kind of problem.
const EXAMINED_MAX: u8 = 100;

/// Reads the parents that may be in trouble: those with a dead part, and those with changes that no host has seen for long.
pub async fn read(db: &PgPool, pipeline: &Pipeline) -> Result<Vec<Parent>, Error> {
    let with_parents = pipeline.destinations.iter().filter(|each| each.waiting > 0);
    let destinations: Vec<_> = with_parents.map(|each| each.destination.as_str()).collect();
    if destinations.is_empty() {
        return Ok(Vec::new());
    }
    let mut held = BTreeMap::<_, BTreeSet<_>>::new();
    for cause in &pipeline.causes {
        held.entry(&cause.destination).or_default().extend(cause.held_parents.iter().map(String::as_str));
    }
    let held: Vec<_> =
        held.into_values().flat_map(|parents| parents.into_iter().take(EXAMINED_MAX.into())).collect();
    let troubled = sqlx::query_scalar!(
        r#"
        -- pipeline::troubled_parents
        --
        -- A held parent is reported as the top of its family, where one command reaches all dead parts.
        with recursive above (job_id, parent_id) as (
            select job_id, parent_id from tailcar_outbox.job_parent where job_id = any($5)
             union
            select next.job_id, next.parent_id from above join tailcar_outbox.job_parent as next on next.job_id = any(array[above.parent_id])
        )
        select job_id as "job_id!" from above where parent_id is null
         union all
        select job_id
          from unnest($1::text[]) as name
         cross join lateral (select job_id
                               from (select job_id, coalesce(moved_from, destination) as noted_in
                                       from tailcar_outbox.job_waiting
                                      where destination = name
                                      order by waiting_since
                                      limit (select $2::bigint)) as oldest
                              where (select noted_at from tailcar_outbox.job_part_note where destination = noted_in and parent_id = job_id limit 1)
                                    <= now() - make_interval(secs => $3)
                              limit $4) as unseen
        "#,
        &destinations as &[&str],
        COUNT_MAX,
        RECENT.as_seconds_f64(),
        i64::from(EXAMINED_MAX),
        &held as &[&str],
    );
    let troubled = troubled.fetch_all(db).fault_point("pipeline::troubled_parents").await?;
    Parent::read(db, &troubled.iter().map(String::as_str).collect::<Vec<_>>()).await
}

pub fn findings(evidence: &Evidence) -> Vec<Finding> {
    let mut troubled = BTreeMap::<_, Vec<_>>::new();
    for parent in &evidence.troubled_parents {
        if let Some(kind) = trouble(parent, evidence) {
            troubled.entry((kind, &parent.destination)).or_default().push(parent);
        }
    }
    troubled.into_iter().map(|((kind, _), parents)| finding(kind, &parents, evidence)).collect()
}

fn trouble(parent: &Parent, evidence: &Evidence) -> Option<Kind> {
    if parent.is_held() {
        return Some(Kind::HeldParent);
    }
    // A pause has its own finding, and the parent could not run during it anyway.
    let is_paused =
        evidence.context.destination(&parent.destination).is_some_and(|each| each.paused_until.is_some());
    (parent.is_ready() && !is_paused && evidence.now - parent.noted_at? >= RECENT)
        .then_some(Kind::UnreleasedParent)
}

/// Names the first of `parents`, which have the same destination and trouble.
fn finding(kind: Kind, parents: &[&Parent], evidence: &Evidence) -> Finding {
    let first = parents[0];
    let name = format!("{} job {:.12}", first.job_type, first.job_id);
    let others = match parents.len() {
        1 => String::new(),
        all if all >= EXAMINED_MAX.into() => format!(", like {}+ more", all - 1),
        all => format!(", like {} more", all - 1),
    };
    let summary = if kind == Kind::HeldParent {
        format!("A dead part holds the {name}{others}")
    } else {
        let waited = distance(first.noted_at.unwrap_or(evidence.now), evidence.now);
        format!("Nothing has released the {name} for {waited}{others}")
    };
    let subject = first.key.as_ref().map_or("It".to_owned(), |key| format!("The job \"{key}\""));
    Finding::new(kind, summary, &format!("{} {}", first.summary(&subject), first.advice()))
        .in_destination(&first.destination)
        .of_type(&first.job_type)
        .linking(format!("/pipeline/jobs/{}", first.job_id))
}
