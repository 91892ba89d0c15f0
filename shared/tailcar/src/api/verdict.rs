//! What is wrong with the pipeline, and what to do about it. No finding means healthy.

use std::collections::BTreeMap;

use chrono::{DateTime, TimeDelta, Utc};
use serde::Serialize;
use utoipa::ToSchema;

use super::filter::Filter;
use super::format::{at_least, caller, duration, number, plural};
use super::groups::Blocked;
use super::pipeline::{Cause, Destination, Pipeline, UNKNOWN_DESTINATION};
use super::retention::Snapshot;
use super::state::is_capped;
use crate::job::JobState;
use crate::monitor::failing::{FAILURES_MIN, FailedStart, FailingAttempts};

/// How far back successes and failures count. The relay runs each minute, so work that waits this long is stuck.
pub const RECENT: TimeDelta = TimeDelta::minutes(5);
/// A job that fails more often within [`RECENT`] fires the alarm by itself.
const RECENT_ATTEMPTS_MAX: u64 = 15;
/// The default threshold of the alarm `OldestJob`.
const LATE_SECONDS: u64 = 900;
/// The janitor of an older template runs only once an hour.
const JANITOR_LATE: TimeDelta = TimeDelta::hours(3);
/// A backup or a report is over sooner.
const SNAPSHOT_MAX: TimeDelta = TimeDelta::hours(1);
/// The dead rows of fewer jobs slow nothing down.
const QUIET_JOBS: i64 = 10_000;
/// Jobs are counted for only a day, so a quiet outbox needs a limit of its own.
const SNAPSHOT_MAX_IF_QUIET: TimeDelta = TimeDelta::hours(23);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    Error,
    Warning,
}

/// Something that needs attention.
#[derive(Debug, Serialize, ToSchema)]
pub struct Finding {
    pub severity: Severity,
    /// `blocked`, `paused`, `cannot_start`, `failing`, `stalled`, `behind`, `blocked_group`, `dead_jobs`, `quarantine`,
    /// `reconciler`, `retention` or `old_snapshot`.
    pub kind: &'static str,
    pub destination: Option<String>,
    pub summary: String,
    pub advice: String,
    /// The page that shows more.
    pub link: Option<String>,
}

impl Finding {
    fn new(severity: Severity, kind: &'static str, summary: String, advice: &str) -> Self {
        Self { severity, kind, destination: None, summary, advice: advice.to_owned(), link: None }
    }

    fn about(self, destination: &str, state: JobState) -> Self {
        let link = Filter::of(destination, Some(state)).link();
        Self { destination: Some(destination.to_owned()), link: Some(link), ..self }
    }
}

/// What a verdict rests on, beside the numbers that the pages show.
pub struct Evidence {
    pub failing: Vec<FailingAttempts>,
    pub failed_starts: Vec<FailedStart>,
    /// By destination.
    pub pause_reasons: BTreeMap<String, String>,
    pub removed_destinations: Vec<String>,
    /// False if only workers or local runs have used the outbox.
    pub may_have_stack: bool,
    pub blocked_groups: Vec<Blocked>,
    /// Those that were seen recently.
    pub quarantined: u64,
    pub last_reconciled: Option<DateTime<Utc>>,
    pub janitor_caught_up_at: Option<DateTime<Utc>>,
    pub oldest_snapshot: Option<Snapshot>,
}

/// The most severe come first.
pub fn findings(pipeline: &Pipeline, evidence: &Evidence) -> Vec<Finding> {
    let Evidence {
        failing: attempts,
        failed_starts,
        pause_reasons,
        removed_destinations,
        may_have_stack,
        blocked_groups,
        quarantined,
        last_reconciled,
        janitor_caught_up_at,
        oldest_snapshot,
    } = evidence;
    let now = pipeline.read_at;
    let of_destinations = pipeline.destinations.iter().flat_map(|each| {
        let commonest = pipeline.retrying.iter().find(|cause| cause.destination == each.destination);
        let error = commonest.and_then(|cause| cause.error.as_deref());
        let removed = removed(each, removed_destinations);
        let paused = paused(each, now, pause_reasons.get(&each.destination), error);
        // Either of those would cause these, and each of these those after it.
        let flow = blocked(each)
            .or_else(|| cannot_start(each, now, failed_starts))
            .or_else(|| failing(each, now, attempts, error))
            .or_else(|| stuck(each))
            .or_else(|| late(each, has_overdue_retries(each, pipeline), *may_have_stack))
            .filter(|_| removed.is_none() && paused.is_none());
        [removed, paused, flow, blocked_group(each, blocked_groups), dead(each, &pipeline.causes)]
    });
    let of_stack = [
        last_reconciled.and_then(|last| reconciler(now - last)),
        janitor_caught_up_at.and_then(|at| retention(now - at)),
        oldest_snapshot.as_ref().and_then(|snapshot| old_snapshot(snapshot, now)),
        quarantine(*quarantined),
    ];
    let mut findings: Vec<_> = of_destinations.chain(of_stack).flatten().collect();
    findings.sort_by_key(|finding| finding.severity);
    findings
}

fn paused(
    each: &Destination,
    now: DateTime<Utc>,
    why: Option<&String>,
    error: Option<&str>,
) -> Option<Finding> {
    let name = &each.destination;
    let left = duration((each.paused_until? - now).num_seconds().unsigned_abs());
    let advice = match &each.paused_by {
        Some(who) => {
            let why = why.map(|why| format!(" for \"{why}\"")).unwrap_or_default();
            format!("Paused by {}{why}. Its work waits until the pause ends or you resume it.", caller(who))
        }
        None => format!(
            "Its handler reported that the service it calls is busy. It resumes by itself.{}",
            quoted(error)
        ),
    };
    let summary = format!("{name} is paused for another {left}");
    Some(Finding::new(Severity::Warning, "paused", summary, &advice).about(name, commonest_state(each)))
}

fn commonest_state(each: &Destination) -> JobState {
    if each.retrying * 2 > each.unfinished { JobState::Retrying } else { JobState::Queued }
}

fn quoted(error: Option<&str>) -> String {
    error.map(|error| format!(" The most common error: {error}")).unwrap_or_default()
}

/// Its age shows whether it is from before a fix.
fn latest(error: &str, age: TimeDelta) -> String {
    format!("The latest error, {} ago: {error}", duration(age.num_seconds().unsigned_abs()))
}

/// Scheduled jobs count too: nothing will run them when they are due.
fn removed(each: &Destination, removed: &[String]) -> Option<Finding> {
    let (name, left) = (&each.destination, each.unfinished + each.scheduled);
    (left > 0 && removed.contains(name)).then(|| {
        let jobs = plural(at_least(left, is_capped(left)), "job");
        let summary = format!("{name} was removed from the pipeline, but still has {jobs}");
        let advice = "The code that runs now lacks this destination. Run a pipeline that has it until its jobs are done, \
                      or stop its writers and cancel them.";
        let state = if each.unfinished == 0 { JobState::Scheduled } else { commonest_state(each) };
        Finding::new(Severity::Error, "stalled", summary, advice).about(name, state)
    })
}

fn blocked(each: &Destination) -> Option<Finding> {
    // A relay that dies after it sent the last event leaves the failures of a queue that works again.
    let trouble = each.trouble.as_ref().filter(|_| each.unsent + each.parked > 0)?;
    let name = &each.destination;
    let advice = if trouble == UNKNOWN_DESTINATION {
        format!("Check its spelling in the writers, or deploy its handler: {trouble}")
    } else {
        format!("Check that its queue exists, and that the relay may send to it: {trouble}")
    };
    let summary = format!("Nothing can be sent to {name}");
    Some(Finding::new(Severity::Error, "blocked", summary, &advice).about(name, JobState::Queued))
}

fn cannot_start(each: &Destination, now: DateTime<Utc>, starts: &[FailedStart]) -> Option<Finding> {
    let FailedStart { destination, failed_at, error } =
        starts.iter().find(|start| start.destination == each.destination)?;
    let summary = format!("The consumer of {destination} cannot start");
    let advice = format!(
        "Its jobs wait until you deploy a fix and it has started. {}",
        latest(error, now - failed_at)
    );
    Some(Finding::new(Severity::Error, "cannot_start", summary, &advice).about(destination, JobState::Queued))
}

/// What fires the alarm comes first. The longer span also finds a destination with few jobs.
fn failing(
    each: &Destination,
    now: DateTime<Utc>,
    attempts: &[FailingAttempts],
    error: Option<&str>,
) -> Option<Finding> {
    const ADVICE: &str =
        "If an outage affects all its jobs, pause the destination so that they keep their attempts.";
    let name = &each.destination;
    let (failed, succeeded, advice) = match attempts.iter().find(|found| found.destination == *name) {
        Some(found) => {
            let advice = if found.jobs == 1 { "The failures are all those of one job." } else { ADVICE };
            (
                found.failed,
                found.succeeded,
                format!("{advice} {}", latest(&found.error, now - found.last_failed_at)),
            )
        }
        // Most failures were then those of jobs that wait no more.
        None if each.recently_failed > each.retrying * RECENT_ATTEMPTS_MAX => return None,
        None => (each.recently_failed, each.recently_succeeded, format!("{ADVICE}{}", quoted(error))),
    };
    (failed >= FAILURES_MIN.into() && failed > succeeded).then(|| {
        let (failed, all) = (number(failed), number(failed + succeeded));
        let summary = format!("{failed} of the last {all} attempts in {name} failed");
        Finding::new(Severity::Error, "failing", summary, &advice).about(name, JobState::Retrying)
    })
}

/// Whether an attempt is long overdue, and none was made meanwhile.
fn has_overdue_retries(each: &Destination, pipeline: &Pipeline) -> bool {
    let causes = pipeline.retrying.iter().filter(|cause| cause.destination == each.destination);
    let first = causes.filter_map(|cause| cause.next_attempt_at).min();
    each.recently_failed == 0 && first.is_some_and(|due| pipeline.read_at - due > RECENT)
}

/// Jobs that may start wait behind some that run, and none of those has ended.
fn stuck(each: &Destination) -> Option<Finding> {
    let is_stuck = each.running > 0
        && each.unfinished > each.running + each.retrying + each.parked
        && each.recently_succeeded + each.recently_failed == 0
        && each.oldest_seconds >= RECENT.num_seconds().unsigned_abs();
    is_stuck.then(|| {
        let (name, running) = (&each.destination, plural(number(each.running), "running job"));
        let summary = format!("{name} is stuck: work waits behind {running}, and none has ended for five minutes");
        let advice = "If they hang, cancel them and give their type a timeout. If they are only long, raise the concurrency.";
        Finding::new(Severity::Warning, "behind", summary, advice).about(name, JobState::Running)
    })
}

fn late(each: &Destination, has_overdue_retries: bool, may_have_stack: bool) -> Option<Finding> {
    let backing_off = if has_overdue_retries { 0 } else { each.retrying };
    let is_idle = each.running + backing_off + each.recently_succeeded == 0;
    let (severity, kind, threshold) = if is_idle {
        (Severity::Error, "stalled", RECENT.num_seconds().unsigned_abs())
    } else {
        (Severity::Warning, "behind", LATE_SECONDS)
    };
    if each.oldest_seconds < threshold {
        return None;
    }
    let advice = if backing_off * 2 > each.unfinished {
        "Its jobs wait for another attempt. Read their errors, fix the cause, then run them now."
    } else if !may_have_stack && is_idle {
        "Nothing takes its jobs. Check that a worker runs this destination. In development, start `tailcar run` or your \
         Rust pipeline."
    } else if !may_have_stack {
        "If the backlog does not shrink, add workers, raise their concurrency, or speed up the handler."
    } else if each.unsent * 2 > each.unfinished - each.parked || each.unfinished == each.parked {
        "Its work is still in the outbox. In a stack, check the relay's schedule and log, and otherwise that enough \
         workers run. In development, start `tailcar run` or your Rust pipeline."
    } else if is_idle {
        "No consumer takes its messages. Check the consumer's log, throttles and event source mapping, or its workers."
    } else {
        "If the backlog does not shrink, raise MaximumConcurrency or the workers' concurrency, or speed up the handler."
    };
    let name = &each.destination;
    let summary = format!("{name} is {kind}: its oldest work has waited {}", duration(each.oldest_seconds));
    Some(Finding::new(severity, kind, summary, advice).about(name, commonest_state(each)))
}

fn blocked_group(each: &Destination, blocked: &[Blocked]) -> Option<Finding> {
    let name = &each.destination;
    let groups: Vec<_> = blocked.iter().filter(|group| group.destination == *name).collect();
    let summary = match groups[..] {
        [] => return None,
        [only] => format!("A dead job blocks the group \"{}\" in {name}", only.group),
        _ => format!("Dead jobs block {} groups in {name}", number(u64::try_from(groups.len()).ok()?)),
    };
    let advice = "The later jobs of a group wait in order until you redrive, dismiss or cancel its dead one.";
    let finding = Finding::new(Severity::Error, "blocked_group", summary, advice);
    Some(Finding { destination: Some(name.clone()), link: Some("/pipeline/groups".to_owned()), ..finding })
}

fn dead(each: &Destination, causes: &[Cause]) -> Option<Finding> {
    let name = &each.destination;
    let largest = causes.iter().find(|cause| cause.destination == *name)?;
    let summary = format!("{} in {name}", plural(at_least(each.dead, is_capped(each.dead)), "dead job"));
    let (advice, link) = if largest.jobs == each.dead {
        (largest.advice, largest.link())
    } else {
        (
            "They have several causes. Fix each and redrive its jobs, or dismiss them.",
            "/pipeline#dead".to_owned(),
        )
    };
    let finding = Finding::new(Severity::Error, "dead_jobs", summary, advice);
    Some(Finding { destination: Some(name.clone()), link: Some(link), ..finding })
}

fn reconciler(silence: TimeDelta) -> Option<Finding> {
    (silence > RECENT * 2).then(|| {
        let summary =
            format!("The reconciler has not reported for {}", duration(silence.num_seconds().unsigned_abs()));
        let advice = "It replaces lost messages and fills the charts. Check that a worker runs, or in a stack \
                      the reconciler's schedule and log.";
        Finding::new(Severity::Warning, "reconciler", summary, advice)
    })
}

fn retention(behind: TimeDelta) -> Option<Finding> {
    (behind > JANITOR_LATE).then(|| {
        let summary = format!("The janitor has not caught up for {}", duration(behind.num_seconds().unsigned_abs()));
        let advice = "Old jobs stay, and the database grows. Check the workers' log, or in a stack the janitor's \
                      schedule and log. If that janitor is removing rows, have it run more often.";
        Finding::new(Severity::Warning, "retention", summary, advice)
    })
}

fn old_snapshot(Snapshot { holder, since, jobs }: &Snapshot, now: DateTime<Utc>) -> Option<Finding> {
    let age = now - since;
    let age_max = if *jobs < QUIET_JOBS { SNAPSHOT_MAX_IF_QUIET } else { SNAPSHOT_MAX };
    (age > age_max).then(|| {
        let summary = format!("Vacuum has been held back for at least {}", duration(age.num_seconds().unsigned_abs()));
        let advice = format!(
            "The oldest snapshot is that of {holder}. Until it ends, the space of finished jobs is not used again, and \
             finding new ones gets slower. Find out what it does, and end it if nobody needs it."
        );
        Finding::new(Severity::Warning, "old_snapshot", summary, &advice)
    })
}

fn quarantine(messages: u64) -> Option<Finding> {
    (messages > 0).then(|| {
        let summary = format!("{} seen in the last 12 hours", plural(number(messages), "quarantined message"));
        let advice = "Such messages belong to no known job. Find their sender, then delete them from the dead-letter queue.";
        let finding = Finding::new(Severity::Warning, "quarantine", summary, advice);
        Finding { link: Some("/pipeline/quarantine".to_owned()), ..finding }
    })
}
