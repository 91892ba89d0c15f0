//! The releases of a service with two destinations, each of which has one job type of the same name.

use std::time::Duration;

use fastrand::Rng;
use serde::{Deserialize, Serialize};
use tailcar::database::{Declarations, job_types, limits};
use tailcar::job::limit::Limits;
use tailcar::periodic::PeriodicJobs;
use tailcar::{JobType, Limit, Payload};

pub const NAMES: [&str; 2] = ["mail", "video"];
const FAILURE_TYPES: [[&str; 2]; 2] = [["mail-failed", "mail-lost"], ["video-failed", "video-lost"]];
pub const WORKER_HOLDS: Duration = Duration::from_secs(15);
pub const STACK_HOLDS: Duration = Duration::from_secs(150);

#[derive(Serialize, Deserialize)]
struct Work<const DESTINATION: usize>;

impl<const DESTINATION: usize> Payload for Work<DESTINATION> {
    const TYPE: JobType = JobType::new(NAMES[DESTINATION]);
}

/// What a release declares for one destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Declared {
    pub concurrency: u32,
    pub max_attempts: i32,
    pub failure_job: Option<&'static str>,
    /// The second of each minute at which its schedule is due.
    pub tick: Option<u32>,
}

/// A stack's release may lack a destination, which it then leaves to workers.
#[derive(Clone, Copy, Debug)]
pub struct Release(pub [Option<Declared>; 2]);

impl Release {
    pub fn random(random: &mut Rng) -> Self {
        Self(FAILURE_TYPES.map(|failure_types| {
            Some(Declared {
                concurrency: random.u32(1..=3),
                max_attempts: random.i32(8..=9),
                failure_job: failure_types.get(random.usize(..4)).copied(),
                tick: [10, 10, 40].get(random.usize(..4)).copied(),
            })
        }))
    }

    pub fn periodic(&self) -> PeriodicJobs {
        let mut periodic = PeriodicJobs::default();
        let [mail, video] = self.0.map(|declared| format!("{} * * * * *", declared?.tick?).parse().ok());
        if let Some(schedule) = mail {
            periodic.add(schedule, |_| Work::<0>);
        }
        if let Some(schedule) = video {
            periodic.add(schedule, |_| Work::<1>);
        }
        periodic
    }

    pub fn declarations(&self) -> Declarations {
        let (mut all, periodic) = (Declarations::default(), self.periodic());
        for (name, declared) in NAMES.into_iter().zip(self.0) {
            let Some(Declared { concurrency, max_attempts, failure_job, .. }) = declared else { continue };
            let of_type = |job_type| {
                let job_type = JobType::new(job_type).destination(name).max_attempts(max_attempts);
                job_types::Declaration::new(&job_type, periodic.schedules_of(job_type.name))
            };
            all.job_types.push(of_type(name).on_failure(failure_job.map(str::to_owned)));
            all.job_types.extend(failure_job.map(of_type));
            let mut limits = Limits::default();
            limits.add(Limit::concurrency(concurrency)).unwrap();
            all.limits.push(limits::Declaration::new(name, limits));
        }
        all
    }
}
