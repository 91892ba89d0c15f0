//! Reports the problems that concern no particular job: the reconciler, retention, vacuum and quarantined messages.

use chrono::{DateTime, TimeDelta, Utc};

use super::{Evidence, Finding, Kind, RECENT};
use crate::api::format::{duration, number, plural};
use crate::api::retention::Snapshot;
use crate::api::workers::Worker;

/// How long the janitor may go without having deleted all expired rows before that is reported. This allows for older deployments
/// on AWS, where the janitor runs only once an hour.
const JANITOR_LATE: TimeDelta = TimeDelta::hours(3);
/// The age at which a database snapshot, which keeps vacuum from freeing rows, is reported. A backup or a long query usually ends
/// sooner. So a younger snapshot is reported only while jobs are late, which it may be causing.
const SNAPSHOT_MAX: TimeDelta = TimeDelta::hours(1);
/// An outbox counts as quiet while fewer jobs than this have finished since the oldest snapshot was taken. Vacuum then has too
/// few row versions to remove for them to slow anything down.
const QUIET_JOBS: i64 = 10_000;
/// The age at which a snapshot is reported even in a quiet outbox. It must be less than a day: a snapshot's age is estimated from
/// the rows that the reconciler writes each minute, and those are kept for only a day.
const SNAPSHOT_MAX_IF_QUIET: TimeDelta = TimeDelta::hours(23);

/// Returns the findings about the reconciler, the janitor, an old snapshot and the quarantine. `others` are the findings so far.
/// If they say that no worker runs, a silent reconciler or janitor may need no finding of its own. If they say that jobs are
/// late, an old snapshot is reported sooner.
pub fn findings(evidence: &Evidence, others: &[Finding]) -> Vec<Finding> {
    let (now, context) = (evidence.now, &evidence.context);
    let has = |kinds: &[Kind]| others.iter().any(|finding| kinds.contains(&finding.kind));
    // Without a deployment on AWS, the reconciler and the janitor run inside the workers. If the lack of a worker is reported
    // already, findings about those two would only repeat it.
    let is_explained = has(&[Kind::NoWorker])
        && !context.may_have_stack()
        && !context.rows.workers.live().any(Worker::takes_jobs);
    let are_jobs_late = has(&[Kind::Growing, Kind::Behind]);
    let findings = [
        context.rows.minutes.last().and_then(|last| reconciler(now - last.start)).filter(|_| !is_explained),
        evidence.janitor_caught_up_at.and_then(|at| retention(now - at)).filter(|_| !is_explained),
        evidence.oldest_snapshot.as_ref().and_then(|snapshot| old_snapshot(snapshot, now, are_jobs_late)),
        quarantine(evidence.quarantined),
    ];
    findings.into_iter().flatten().collect()
}

fn reconciler(silence: TimeDelta) -> Option<Finding> {
    (silence > RECENT * 2).then(|| {
        let summary =
            format!("The reconciler has not reported for {}", duration(silence.num_seconds().unsigned_abs()));
        let advice = "It resends lost messages and collects data for the charts. Check that a worker is running. In a stack, check \
                      the reconciler's schedule and log instead.";
        Finding::new(Kind::Reconciler, summary, advice)
    })
}

fn retention(behind: TimeDelta) -> Option<Finding> {
    (behind > JANITOR_LATE).then(|| {
        let summary = format!("The janitor has not caught up for {}", duration(behind.num_seconds().unsigned_abs()));
        let advice = "Old jobs are piling up, so the database keeps growing. Check that a worker is running, and read its log. In \
                      a stack, check the janitor's schedule and log instead, and run it more often if it is removing rows.";
        Finding::new(Kind::Retention, summary, advice)
    })
}

fn old_snapshot(
    Snapshot { holder, since, jobs }: &Snapshot,
    now: DateTime<Utc>,
    are_jobs_late: bool,
) -> Option<Finding> {
    let age = now - since;
    let age_max = if *jobs < QUIET_JOBS { SNAPSHOT_MAX_IF_QUIET } else { SNAPSHOT_MAX };
    let may_delay_jobs = are_jobs_late && *jobs >= QUIET_JOBS;
    (age > age_max || may_delay_jobs).then(|| {
        let delay = if may_delay_jobs { " That may be why jobs are late." } else { "" };
        let summary = format!("Vacuum has been held back for at least {}", duration(age.num_seconds().unsigned_abs()));
        let advice = format!(
            "The oldest snapshot is held by {holder}. Until it is released, space from finished jobs is not reused, and finding \
             new jobs gets slower.{delay} Find out what the holder is doing. If it is not needed, see \"Vacuum and table \
             bloat\" in the manual for how to release it."
        );
        Finding::new(Kind::OldSnapshot, summary, &advice)
    })
}

fn quarantine(messages: u64) -> Option<Finding> {
    (messages > 0).then(|| {
        let summary = format!("{} seen in the last 12 hours", plural(number(messages), "quarantined message"));
        let advice = "They do not match any job in their destination; `tailcar quarantine` shows why. Stop their sender or correct \
                      the queue's wiring. Then purge the dead-letter queue, which does not lose any jobs. This warning clears 12 \
                      hours after the last message was seen.";
        Finding::new(Kind::Quarantine, summary, advice).linking("/pipeline/quarantine")
    })
}
