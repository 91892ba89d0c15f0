//! Work that waits too long, or piles up, although no other finding says why.

use super::{Evidence, Finding, LATE, RECENT, Severity, commonest_state, distance, workers};
use crate::api::backlog::Backlog;
use crate::api::destination::Destination;
use crate::api::format::{duration, number, plural};
use crate::job::JobState;
use crate::monitor::failing::JOBS_MIN;

/// A backlog of younger jobs is only a busy moment, or consists of jobs that their handlers have postponed.
const GROWING_WAIT_SECONDS_MIN: u64 = 60;

pub fn finding(each: &Destination, evidence: &Evidence) -> Option<Finding> {
    stuck(each, evidence).or_else(|| {
        let late = late(each, evidence);
        // A backlog also grows if nothing takes its jobs, which is the more useful thing to say.
        if late.as_ref().is_some_and(|late| late.severity == Severity::Error) {
            return late;
        }
        growing(each, evidence).or(late)
    })
}

/// Jobs that may start wait behind some that run, and none of those has ended or is known to take that long.
fn stuck(each: &Destination, evidence: &Evidence) -> Option<Finding> {
    let is_stuck = each.live() > 0
        && each.unfinished > each.running + each.retrying + each.parked
        && each.recently_succeeded + each.recently_failed == 0
        && each.waits.queued >= RECENT.num_seconds().unsigned_abs()
        && !workers::runs_as_usual(each, evidence);
    is_stuck.then(|| {
        let (name, running) = (&each.destination, plural(number(each.live()), "running job"));
        let summary = format!("{name} is stuck: work waits behind {running}, and none has ended for five minutes");
        let advice = "If they hang, cancel them and give their type a timeout. If they are only long, raise the concurrency.";
        Finding::new(Severity::Warning, "behind", summary, advice).about(name, JobState::Running)
    })
}

fn growing(each: &Destination, evidence: &Evidence) -> Option<Finding> {
    let has_waited = each.waits.queued >= GROWING_WAIT_SECONDS_MIN || each.parked > 0;
    let backlog = each.backlog.as_ref().filter(|backlog| has_waited && backlog.is_growing())?;
    let name = &each.destination;
    let summary = format!("{name} has a backlog of {} jobs, {}", backlog.size(), backlog.pace()?);
    let remedy = if each.live() + each.recently_succeeded == 0 {
        nothing_takes_it(each, evidence)
    } else if each.parked * 2 > each.unfinished {
        "Its jobs wait for a limit. Slow down their writer, or raise the limit."
    } else {
        more_capacity(evidence)
    };
    let advice = format!("{} {remedy}", backlog.composition().unwrap_or_default());
    Some(
        Finding::new(Severity::Warning, "growing", summary, advice.trim_start())
            .about(name, commonest_state(each)),
    )
}

fn late(each: &Destination, evidence: &Evidence) -> Option<Finding> {
    let name = &each.destination;
    let is_overdue = evidence.overdue(name) > RECENT;
    let backing_off = if is_overdue && each.recently_failed == 0 { 0 } else { each.retrying };
    let is_idle = each.live() + backing_off + each.recently_succeeded == 0;
    // A few bad jobs among good ones are a problem only once they are dead, unless they may be holding a group back.
    let old_retries: i64 = evidence.retries(name).map(|cause| cause.old_jobs).sum();
    let are_few_bad =
        each.recently_succeeded > 0 && old_retries < JOBS_MIN.into() && !is_overdue && each.parked == 0;
    let waited = each.waits.queued.max(if are_few_bad { 0 } else { each.waits.retrying });
    let (severity, kind, threshold) = if is_idle {
        (Severity::Error, "stalled", RECENT.num_seconds().unsigned_abs())
    } else {
        (Severity::Warning, "behind", LATE.as_secs())
    };
    let is_draining = each.backlog.as_ref().is_some_and(|backlog| backlog.drains_in().is_some());
    if waited < threshold || is_draining && !is_idle {
        return None;
    }
    let remedy = if backing_off * 2 > each.unfinished {
        "Its jobs wait for another attempt. Read their errors, fix the cause, then run them now."
    } else if is_idle || evidence.may_have_stack && is_in_outbox(each) {
        nothing_takes_it(each, evidence)
    } else {
        more_capacity(evidence)
    };
    let backlog = each.backlog.as_ref().map(|backlog| describe(backlog, evidence)).unwrap_or_default();
    let summary = format!("{name} is {kind}: its oldest work has waited {}", duration(waited));
    Some(
        Finding::new(severity, kind, summary, &format!("{remedy}{backlog}"))
            .about(name, commonest_state(each)),
    )
}

fn describe(backlog: &Backlog, evidence: &Evidence) -> String {
    if backlog.is_outdated {
        let age = distance(backlog.measured_at, evidence.now);
        return format!(" The backlog had {} jobs when it was last measured, {age} ago.", backlog.size());
    }
    let pace = backlog.pace().map(|pace| format!(", {pace}")).unwrap_or_default();
    let composition = backlog.composition().map(|text| format!(" {text}")).unwrap_or_default();
    format!(" The backlog has {} jobs{pace}.{composition}", backlog.size())
}

fn is_in_outbox(each: &Destination) -> bool {
    each.unsent * 2 > each.unfinished - each.parked || each.unfinished == each.parked
}

fn nothing_takes_it(each: &Destination, evidence: &Evidence) -> &'static str {
    if !evidence.may_have_stack && evidence.workers.live().any(|worker| worker.runs(&each.destination)) {
        "A worker runs this destination, but starts none of its jobs. Its processes may all be busy with other destinations, \
         or an open transaction may have locked the jobs. Look at the running jobs, and at `pg_stat_activity`."
    } else if !evidence.may_have_stack {
        "Nothing takes its jobs. Check that a worker runs this destination. In development, start `tailcar run` or your \
         Rust pipeline."
    } else if is_in_outbox(each) {
        "Its work is still in the outbox. In a stack, check the relay's schedule and log, and otherwise that enough \
         workers run. In development, start `tailcar run` or your Rust pipeline."
    } else {
        "No consumer takes its messages. Check the consumer's log, throttles and event source mapping, or its workers."
    }
}

fn more_capacity(evidence: &Evidence) -> &'static str {
    if evidence.may_have_stack {
        "To work it off, raise MaximumConcurrency or the workers' concurrency, or speed up the handler."
    } else {
        "To work it off, add workers, raise their concurrency, or speed up the handler."
    }
}
