//! Generates histories in which real workers of releases that differ in types, destinations and payloads come and go while jobs
//! wait. `MODEL_SEED` and `MODEL_CASES` choose other histories.

use fastrand::Rng;

use super::release::{DESTINATIONS, Limits, RATE, Reads, Release};
use super::{set_up, skip_waits, skip_waits_until};
use crate::worker::fixtures::*;

/// Each query finds what must not exist.
const VIOLATIONS: [(&str, &str); 4] = [
    (
        "died before its hour of waits was over, or of another cause",
        "select job_id from jobs as job
          where status = 'DEAD'
            and (dead_reason in ('UNKNOWN_JOB_TYPE', 'BAD_PAYLOAD')
                 and (select sum(wait) from waited where job_id = job.job_id) >= interval '1 hour') is not true",
    ),
    ("lost an attempt or was snoozed", "select job_id from tailcar_job_detail where attempt_count > (status <> 'RETRY')::integer or deferred_count > 0"),
    (
        "has the wrong number of effects",
        "select job_id from jobs as job where (select count(*) from effect where job_id = job.job_id) <> (status = 'SUCCEEDED')::integer",
    ),
    ("is the failure job of a live job", "select job_id from job where death ->> 'job_id' not in (select job_id from job_death)"),
];

struct History {
    db: PgPool,
    random: Rng,
    limits: Limits,
    workers: Vec<Running>,
}

impl History {
    async fn step(&mut self) {
        match self.random.u8(..4) {
            0 if !self.workers.is_empty() => {
                self.workers.swap_remove(self.random.usize(..self.workers.len())).stop().await;
            }
            0 | 1 => {
                let export_in = [None, Some(0), Some(1), Some(1)][self.random.usize(..4)];
                let reads = [Reads::WithoutLocale, Reads::WithLocale, Reads::Both][self.random.usize(..3)];
                self.start(export_in, reads).await;
            }
            _ => {
                for _ in 0..6 {
                    self.enqueue().await;
                }
            }
        }
        for _ in 0..self.random.u8(..10) {
            skip_waits(&self.db).await;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn start(&mut self, export_in: Option<usize>, reads: Reads) {
        let release = Release { export_in, reads, limits: self.limits, lacks_settings: false };
        println!("a worker starts with {release:?}");
        let worker = Running::spawn(release.worker(&self.db));
        worker.until_health("200").await;
        self.workers.push(worker);
    }

    async fn enqueue(&mut self) {
        let function = match self.limits {
            Limits::InOrder => format!("tailcar_enqueue_in_group('{}', ", self.random.u8(..2)),
            _ => "tailcar_enqueue_job(".to_owned(),
        };
        let payload = ["{}", r#"{"locale": "de"}"#][self.random.usize(..2)];
        let (destination, attempts) = (DESTINATIONS[self.random.usize(..2)], [1, 8][self.random.usize(..2)]);
        let enqueue = format!(
            "select {function}'export', '{payload}', destination => '{destination}', max_attempts => {attempts})"
        );
        execute(&self.db, &enqueue).await;
        // Some have waited in a backlog for longer than the hour.
        execute(&self.db, "update outbox set enqueued_at = now() - interval '2 hours' where job_id in (select job_id from outbox where status = 'PENDING' and job_id < '8' for no key update skip locked)").await;
    }

    async fn stop_all(&mut self) {
        for worker in self.workers.drain(..) {
            worker.stop().await;
        }
    }

    /// Lets an hour of waits pass, in which every job that the running releases cannot run dies.
    async fn pass_an_hour(&mut self) {
        if self.workers.is_empty() {
            self.start(Some(1), Reads::WithLocale).await;
        }
        execute(&self.db, "select tailcar_enqueue_job('never', destination => 'default')").await;
        skip_waits_until(&self.db, "select status = 'DEAD' from jobs where job_type = 'never'").await;
    }

    async fn check(&self) {
        let of_limit = match self.limits {
            Limits::None => "select job_id from jobs where finished_at is null".to_owned(),
            Limits::Rate => format!("select job_id from effect where declared_in = 'exports' offset {RATE}"),
            Limits::InOrder => "select job_id
                                  from (select job_id, created_at,
                                               lag(created_at) over (partition by group_name, declared_in order by id) as before
                                          from effect join job using (job_id) where group_name is not null) as ran
                                 where created_at < before"
                .to_owned(),
        };
        for (what, query) in
            VIOLATIONS.into_iter().chain([("is unfinished, or has escaped its limit", of_limit.as_str())])
        {
            assert_eq!(text(&self.db, &format!("array({query})")).await, "{}", "a job {what}");
        }
    }
}

#[testkit::test(OwnSchema)]
async fn no_job_dies_early_or_escapes_its_limit_whichever_releases_claim_it(db: PgPool) {
    set_up(&db).await;
    let setting = |name, default| std::env::var(name).map_or(default, |value| value.parse::<u64>().unwrap());
    let first = setting("MODEL_SEED", 0);
    for seed in first..first + setting("MODEL_CASES", 3) {
        println!("MODEL_SEED={seed}");
        execute(&db, "truncate job, effect, waited, tailcar_limit, tailcar_admission").await;
        let limits = [Limits::None, Limits::InOrder, Limits::Rate][usize::try_from(seed % 3).unwrap()];
        let mut history =
            History { db: db.clone(), random: Rng::with_seed(seed), limits, workers: Vec::new() };
        history.start(Some(1), Reads::Both).await;
        for _ in 0..12 {
            history.step().await;
        }
        history.pass_an_hour().await;
        if limits == Limits::None {
            history.start(Some(1), Reads::Both).await;
            skip_waits_until(&db, "select bool_and(finished_at is not null) from jobs").await;
        }
        history.stop_all().await;
        history.check().await;
    }
}
