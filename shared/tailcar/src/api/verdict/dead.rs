//! Reports the dead jobs that wait for an operator, and the groups that they block.

use std::collections::BTreeSet;

use super::{Evidence, Finding, Kind};
use crate::api::causes::{Cause, IN_REMOVED_DESTINATION};
use crate::api::destination::Destination;
use crate::api::format::{at_least, number, plural, quoted};
use crate::api::reason::Diagnosis;
use crate::api::schedules::Scheduled;
use crate::api::state::is_capped;

pub fn blocked_group(each: &Destination, evidence: &Evidence) -> Option<Finding> {
    let name = &each.destination;
    let groups: Vec<_> = evidence.blocked_groups.iter().filter(|group| group.destination == *name).collect();
    let summary = match groups[..] {
        [] => return None,
        [only] => format!("A dead job blocks the group \"{}\" in {name}", only.group),
        _ => format!("Dead jobs block {} groups in {name}", number(u64::try_from(groups.len()).ok()?)),
    };
    let dead = Diagnosis::of(&groups[0].holder, &evidence.context)?;
    let advice = format!(
        "{} {}",
        dead.summary(&format!("The {} job {:.12}", dead.job.job_type, dead.job.job_id)),
        dead.advice()
    );
    let finding = Finding::new(Kind::BlockedGroup, summary, &advice);
    Some(finding.in_destination(name).linking("/pipeline/groups"))
}

pub fn dead_jobs(each: &Destination, evidence: &Evidence) -> Option<Finding> {
    let name = &each.destination;
    let causes: Vec<_> = evidence.pipeline.causes.iter().filter(|cause| cause.destination == *name).collect();
    let largest = causes.first()?;
    let job_type =
        largest.job_type.clone().filter(|_| causes.iter().all(|cause| cause.job_type == largest.job_type));
    let of_type = job_type.as_ref().map_or_default(|job_type| format!(", of type {job_type}"));
    let summary =
        format!("{} in {name}{of_type}", plural(at_least(each.dead, is_capped(each.dead)), "dead job"));
    let (advice, link) = if largest.jobs == each.dead || largest.advice == IN_REMOVED_DESTINATION {
        (largest.advice, largest.link())
    } else if causes.iter().any(|cause| cause.past_redriving > 0) {
        (
            "They have several causes, and some can no longer be redriven. `tailcar dead` has advice for each cause.",
            "/pipeline#dead".to_owned(),
        )
    } else {
        (
            "They have several causes. Fix each and redrive its jobs, or dismiss them.",
            "/pipeline#dead".to_owned(),
        )
    };
    let error =
        largest.error.as_deref().map(|error| format!("The most common error{}.", quoted(Some(error))));
    let advice = expired_ticks(&causes, evidence)
        .chain([advice.to_owned()])
        .chain(error)
        .collect::<Vec<_>>()
        .join(" ");
    let finding = Finding::new(Kind::DeadJobs, summary, &advice);
    Some(Finding { job_type, ..finding }.in_destination(name).linking(link))
}

/// Returns a sentence for each periodic type whose job has expired before it ran.
fn expired_ticks(causes: &[&Cause], evidence: &Evidence) -> impl Iterator<Item = String> {
    let expired =
        causes.iter().filter(|cause| cause.reason == "EXPIRED").flat_map(|cause| &cause.periodic_types);
    expired.collect::<BTreeSet<_>>().into_iter().map(|job_type| {
        let schedules = Scheduled::all(&evidence.types).filter(|schedule| schedule.of.job_type == *job_type);
        let schedules: Vec<_> = schedules.map(|schedule| format!(" `{}`", schedule.expression())).collect();
        format!("A tick of the schedule{} of {job_type} has expired.", schedules.join(" or"))
    })
}
