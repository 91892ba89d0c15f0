//! Reports what only the workers' rows show: that workers keep dying, or that jobs wait behind one that may have crashed a
//! worker.

use chrono::{DateTime, TimeDelta, Utc};

use super::{Evidence, Finding, Kind};
use crate::api::format::distance;
use crate::api::workers::{Worker, WorkerState};

/// Workers count as crashing if this many have started and fallen silent within [`CRASHES_SPAN`].
const CRASHES_MIN: usize = 3;
const CRASHES_SPAN: TimeDelta = TimeDelta::hours(1);
/// The report of crashing workers ends once none has died for this long. If the last worker lived for more than half of this
/// time, the report stays for twice that worker's lifetime, since its successor may take as long to die.
const QUIET_MIN: TimeDelta = TimeDelta::minutes(15);

pub fn crashing(evidence: &Evidence) -> Option<Finding> {
    let is_crashed = |worker: &&Worker| {
        worker.state == WorkerState::Silent && evidence.now - worker.started_at < CRASHES_SPAN
    };
    let crashed: Vec<_> = evidence.context.rows.workers.workers.iter().filter(is_crashed).collect();
    // This is a crash loop only if the last dead worker started after another had died. Workers that ran at the same time may all
    // have died of a single fault, such as the loss of their machine.
    let last = crashed
        .first()
        .filter(|last| crashed.iter().skip(1).any(|other| other.seen_at <= last.started_at))?;
    let is_over = evidence.now - last.seen_at >= QUIET_MIN.max((last.seen_at - last.started_at) * 2);
    (crashed.len() >= CRASHES_MIN && !is_over).then(|| {
        let summary = format!("{} workers have started and died in the last hour", crashed.len());
        let advice = format!(
            "The last one, {}, ran for {}. Look for out-of-memory kills, a failing liveness probe, or a job that kills its \
             process.",
            last.name(),
            distance(last.started_at, last.seen_at)
        );
        Finding::new(Kind::Crashing, summary, &advice).linking("/pipeline/workers")
    })
}

/// Returns a finding for each worker that holds jobs back while it runs a *suspect*, which is a job that was running in two
/// crashes in a row.
pub fn suspects(evidence: &Evidence) -> Vec<Finding> {
    let rows = &evidence.context.rows;
    let finding = |worker: &Worker, job_id: &str, until: DateTime<Utc>| {
        let summary =
            format!("Jobs on {} are waiting behind a job that may have crashed a worker", worker.name());
        let advice = format!(
            "Job {job_id:.12} was running during two crashes in a row. Other such jobs run one at a time, and jobs on their last \
             attempt wait too. They wait until this one finishes, for at most {}. Cancel it only if it hangs.",
            distance(until, evidence.now)
        );
        let job = rows.claimed.iter().find(|job| job.job_id == job_id);
        let (destination, job_type) = job.map(|job| (job.destination.clone(), job.job_type.clone())).unzip();
        Finding { destination, job_type, ..Finding::new(Kind::Suspects, summary, &advice) }
            .linking(format!("/pipeline/jobs/{job_id}"))
    };
    let waits = rows.workers.live().filter_map(|worker| Some((worker, worker.suspect.as_ref()?)));
    waits.map(|(worker, (job_id, until))| finding(worker, job_id, *until)).collect()
}
