//! What can happen to a job type in a day: faults, and oddities that only look like faults.

use super::outbox::{Day, Host, Jobs, SLOTS};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Story {
    Fails,
    FailsAfterSnooze,
    FailsInOrder,
    DiesInOrder,
    IsInterrupted,
    Crashes,
    HasNoHandler,
    Hangs,
    IsLocked,
    WaitsBehindCampaign,
    IsPaused,
    HasLostItsHost,
    HasTroubledHost,
    IsStuckBehindOtherType,
    // The others are healthy.
    Snoozes,
    SnoozesInOrder,
    HasJustWoken,
    IsScheduled,
    WaitsForRate,
    RunsLongAsUsual,
    HasOneBadJob,
    HasJustFailed,
}

use Story::*;

pub const FAULTS: [Story; 14] = [
    Fails,
    FailsAfterSnooze,
    FailsInOrder,
    DiesInOrder,
    IsInterrupted,
    Crashes,
    HasNoHandler,
    Hangs,
    IsLocked,
    WaitsBehindCampaign,
    IsPaused,
    HasLostItsHost,
    HasTroubledHost,
    IsStuckBehindOtherType,
];
pub const ODDITIES: [Story; 8] = [
    Snoozes,
    SnoozesInOrder,
    HasJustWoken,
    IsScheduled,
    WaitsForRate,
    RunsLongAsUsual,
    HasOneBadJob,
    HasJustFailed,
];

const SNOOZE: &str = "'later', '8 hours', 'quiet hours', null";

pub struct Told {
    pub story: Story,
    pub job_type: String,
    pub destination: String,
    /// For a fault, the words that one problem has to contain.
    pub names: Vec<String>,
}

impl Told {
    pub fn is_fault(&self) -> bool {
        FAULTS.contains(&self.story)
    }
}

impl Story {
    pub async fn tell(self, day: &mut Day, number: usize) -> Told {
        let letter = ["a", "b", "c", "d", "e"][number];
        let (destination, group) = match self {
            FailsInOrder | DiesInOrder | SnoozesInOrder => ("ordered".to_owned(), "'account'"),
            WaitsForRate => ("rated".to_owned(), "'account'"),
            // These affect a whole destination.
            WaitsBehindCampaign | IsPaused | HasLostItsHost | HasTroubledHost | IsStuckBehindOtherType => {
                day.declare(&format!("own-{letter}"), "null, false, null, null").await;
                (format!("own-{letter}"), "null")
            }
            _ => {
                let places = [("plain", "null"), ("limited", "n % 2"), ("ordered", "n")];
                let (name, group) = day.random.choice(places).unwrap();
                (name.to_owned(), group)
            }
        };
        let jobs = Jobs { job_type: format!("<type-{letter}>"), destination, group };
        let (count, minutes) = (day.random.u32(1..4), day.random.u32(16..600));
        let names = if FAULTS.contains(&self) {
            self.cause(day, &jobs, count, minutes).await
        } else {
            self.arrange(day, &jobs, count, minutes).await;
            Vec::new()
        };
        Told { story: self, job_type: jobs.job_type, destination: jobs.destination, names }
    }

    /// Leaves the type with due work and without a success for `minutes`.
    async fn cause(self, day: &mut Day, jobs: &Jobs, count: u32, minutes: u32) -> Vec<String> {
        let (job_type, error) = (jobs.job_type.clone(), format!("the bank of {} has refused", jobs.job_type));
        let times = day.random.u32(3..6);
        day.enqueue(
            jobs,
            if jobs.destination == "ordered" && jobs.group != "n" { count + 1 } else { count },
            "null",
        )
        .await;
        let names = match self {
            Fails | FailsAfterSnooze | FailsInOrder | IsInterrupted => {
                if self == FailsAfterSnooze {
                    day.attempt(jobs, "'later', '0 s', 'not yet', null").await;
                }
                let ending = if self == IsInterrupted { "blocked" } else { "transient" };
                for _ in 1..times {
                    day.attempt(jobs, &format!("'{ending}', '0 s', '{error}', 'LOCK'")).await;
                }
                // The verdict may come while the jobs back off, are ready again, or run.
                let (wait, is_running) =
                    day.random.choice([("1 hour", false), ("0 s", false), ("0 s", true)]).unwrap();
                day.elapse(jobs, minutes).await;
                day.attempt(jobs, &format!("'{ending}', '{wait}', '{error}', 'LOCK'")).await;
                if is_running {
                    day.claim(jobs).await;
                }
                let group = (self == FailsInOrder).then(|| format!("group \"{job_type} account\""));
                return [job_type, error].into_iter().chain(group).collect();
            }
            DiesInOrder => {
                day.attempt(jobs, &format!("'permanent', '0 s', '{error}', 'REFUSED'")).await;
                vec!["dead".to_owned(), "group".to_owned()]
            }
            Crashes => {
                for _ in 0..times {
                    day.claim(jobs).await;
                    day.run(&format!("update outbox set lease_until = now() where job_type = '{job_type}'"))
                        .await;
                }
                vec![job_type, format!("{times} crashes in a row")]
            }
            HasNoHandler => {
                day.attempt(jobs, "'unrunnable', '5 min', 'unknown', 'UNKNOWN_JOB_TYPE'").await;
                vec![job_type, "handler".to_owned()]
            }
            Hangs => {
                day.claim(jobs).await;
                day.elapse(jobs, 120).await;
                vec![job_type, "If it hangs".to_owned()]
            }
            IsLocked => {
                day.elapse(jobs, minutes).await;
                day.lock(jobs).await;
                return vec![job_type, "has locked it".to_owned()];
            }
            _ => self.hold_destination(day, jobs).await,
        };
        day.elapse(jobs, minutes).await;
        names
    }

    async fn hold_destination(self, day: &Day, jobs: &Jobs) -> Vec<String> {
        let name = &jobs.destination;
        let worker = |change| format!("update tailcar_worker set {change} where destinations ? '{name}'");
        let (statement, words) = match (self, day.host) {
            (WaitsBehindCampaign | IsStuckBehindOtherType, _) => {
                let campaign =
                    Jobs { job_type: format!("campaign-{name}"), destination: name.clone(), group: "null" };
                if self == WaitsBehindCampaign {
                    day.succeed(&campaign, 3).await;
                }
                day.enqueue(&campaign, SLOTS, "null").await;
                day.claim(&campaign).await;
                if self == WaitsBehindCampaign {
                    return vec![jobs.job_type.clone(), campaign.job_type];
                }
                day.elapse(&campaign, 180).await;
                return vec![campaign.job_type, "If it hangs".to_owned()];
            }
            (IsPaused, _) => (
                format!(
                    "update lane set pause_count = 1, paused_until = now() + '1 hour', paused_by = 'ada' where destination = '{name}'"
                ),
                "Paused by ada".to_owned(),
            ),
            (HasLostItsHost, Host::Workers) => {
                (worker("seen_at = now() - interval '20 min'"), format!("host-of-{name}"))
            }
            (HasLostItsHost, Host::Stack) => (String::new(), "event source mapping".to_owned()),
            (_, Host::Workers) => {
                (worker("state = 'in_trouble', health = 'the disk is full'"), "the disk is full".to_owned())
            }
            (_, Host::Stack) => (
                format!("insert into tailcar_start_failure values ('{name}', 'MAIL_KEY is not set')"),
                "MAIL_KEY is not set".to_owned(),
            ),
        };
        day.run(&statement).await;
        vec![words]
    }

    async fn arrange(self, day: &mut Day, jobs: &Jobs, count: u32, minutes: u32) {
        match self {
            Snoozes | SnoozesInOrder | HasJustWoken => {
                day.enqueue(jobs, count + 1, "null").await;
                day.attempt(jobs, SNOOZE).await;
                day.elapse(jobs, minutes).await;
                if self == HasJustWoken {
                    day.run(&format!(
                        "update outbox set next_attempt_at = now() where job_type = '{}'",
                        jobs.job_type
                    ))
                    .await;
                }
            }
            IsScheduled => day.enqueue(jobs, count, "now() + '1 day'").await,
            WaitsForRate => {
                day.succeed(jobs, count + 1).await;
                day.run("select tailcar_admit('rated')").await;
                day.elapse(jobs, minutes).await;
            }
            RunsLongAsUsual => {
                let ms = u64::from(minutes) * 60_000;
                let counts = format!("now() - interval '1 day', 20, 0, 20, 0, 0, 20 * {ms}::bigint, {ms}");
                day.run(&format!(
                    "insert into tailcar_type_throughput values ('{}', {counts})",
                    jobs.job_type
                ))
                .await;
                day.enqueue(jobs, 1, "null").await;
                day.claim(jobs).await;
                day.elapse(jobs, minutes).await;
            }
            _ => {
                day.enqueue(jobs, 1, "null").await;
                day.attempt(jobs, "'transient', '1 hour', 'no such mailbox', null").await;
                if self == HasOneBadJob {
                    day.elapse(jobs, minutes).await;
                    day.succeed(
                        &Jobs {
                            job_type: jobs.job_type.clone(),
                            destination: jobs.destination.clone(),
                            group: "null",
                        },
                        3,
                    )
                    .await;
                }
            }
        }
    }
}
