//! Generates histories of deploys, and compares the database after each step with a model that knows only who runs now.
//! `MODEL_SEED` and `MODEL_CASES` choose other histories.

use std::time::Duration;

use chrono::TimeDelta;
use fastrand::Rng;
use sqlx::PgPool;
use tailcar::database::holds::Holds;
use tailcar::relay::admission::admit;
use tailcar::relay::burial::find_unroutable;

use super::release::{Declared, NAMES, Release, STACK_HOLDS};
use super::{pass, stored_limit, worker};
use crate::database::fixtures::{execute, texts};

struct Host {
    release: Release,
    /// The destinations that a worker has chosen, or `None` for a stack.
    fleet: Option<&'static [&'static str]>,
    holds: Holds,
}

struct History {
    db: PgPool,
    random: Rng,
    releases: [Release; 3],
    hosts: Vec<Host>,
    /// For each destination, the declarations of the hosts that run it, in the order in which they began.
    running: [Vec<Declared>; 2],
    /// For each destination, the declarations that were last in force.
    last: [Option<Declared>; 2],
    /// For each destination, whether workers have declared it since a relay last served it.
    is_of_workers: [bool; 2],
    /// For each destination, the last tick before the current step, in seconds since the epoch.
    last_tick: [Option<i64>; 2],
}

impl History {
    fn relayed(&self) -> Vec<String> {
        let stacks = || self.hosts.iter().filter(|host| host.fleet.is_none());
        (0..2)
            .filter(|&at| stacks().any(|stack| stack.release.0[at].is_some()))
            .map(|at| NAMES[at].to_owned())
            .collect()
    }

    async fn step(&mut self) {
        let mut release = self.releases[self.random.usize(..3)];
        let workers = self.hosts.iter().enumerate().filter(|(_, host)| host.fleet.is_some());
        let some_worker = self.random.choice(workers.map(|(at, _)| at).collect::<Vec<_>>());
        match (self.random.u8(..12), some_worker) {
            (0..3, Some(at)) => {
                println!("host {at} stops");
                self.hosts.remove(at).holds.end(&self.db).await.unwrap();
            }
            (3, Some(at)) => {
                println!("host {at} crashes");
                self.hosts.remove(at);
                // Only a worker that stays can notice that soon.
                if self.hosts.iter().all(|host| host.fleet.is_none()) {
                    self.outage("25 hours").await;
                }
                for _ in 0..5 {
                    pass(&self.db, "6.5 s").await;
                    self.renew_all().await;
                }
            }
            (4, Some(_)) => {
                println!("the database is down");
                self.random.shuffle(&mut self.hosts);
                self.outage("2 min").await;
            }
            (5 | 6, _) => {
                self.hosts.retain(|host| host.fleet.is_some());
                execute(
                    &self.db,
                    "update tailcar_host set held_until = now() where not is_worker; delete from lane",
                )
                .await;
                release.0 = release.0.map(|declared| declared.filter(|_| self.random.u8(..3) == 0));
                println!("the stack becomes {release:?}");
                let holds = Holds::of_whole_pipeline(release.declarations(), STACK_HOLDS);
                self.hosts.insert(0, Host { release, fleet: None, holds });
                let relay =
                    sqlx::query("insert into lane (destination, relayed_at) select unnest($1), now()");
                relay.bind(self.relayed()).execute(&self.db).await.unwrap();
                self.follow_stack();
                self.renew_all().await;
            }
            _ => {
                let fleet = [&NAMES[..1], &NAMES[1..], &NAMES][self.random.usize(..3)];
                println!("a worker of {fleet:?} starts with {release:?}");
                let holds = worker(&self.db, release, fleet).await;
                self.hosts.push(Host { release, fleet: Some(fleet), holds });
            }
        }
    }

    async fn outage(&self, time: &str) {
        pass(&self.db, time).await;
        self.renew_all().await;
    }

    async fn renew_all(&self) {
        for host in &self.hosts {
            assert_eq!(host.holds.renew(&self.db).await.unwrap().relayed, self.relayed());
        }
    }

    /// A destination that a stack gives back is begun anew by all its workers.
    fn follow_stack(&mut self) {
        for (running, _) in
            self.running.iter_mut().zip(self.is_of_workers).filter(|(_, is_theirs)| !is_theirs)
        {
            running.clear();
        }
    }

    fn update_model(&mut self, at: usize) {
        let is_relayed = self.relayed().iter().any(|name| name == NAMES[at]);
        let runs = |host: &&Host| host.fleet.is_none_or(|fleet| !is_relayed && fleet.contains(&NAMES[at]));
        let now: Vec<_> = self.hosts.iter().filter(runs).filter_map(|host| host.release.0[at]).collect();
        let running = &mut self.running[at];
        running.retain(|declared| now.contains(declared));
        for declared in now {
            if !running.contains(&declared) {
                running.push(declared);
            }
        }
        self.last[at] = running.last().copied().or(self.last[at]);
        let has_workers = self.hosts.iter().any(|host| host.fleet.is_some());
        self.is_of_workers[at] = !is_relayed && (self.is_of_workers[at] || has_workers);
    }

    async fn check_limit_and_failure_job(&self, at: usize) {
        let (Some(last), name) = (self.last[at], NAMES[at]) else { return };
        assert_eq!(stored_limit(&self.db, name).await, last.concurrency, "{name}");
        if self.running[at].is_empty() {
            return;
        }
        let death = format!(
            "delete from job; select tailcar_enqueue_job('{name}');
             select tailcar_record_death(outbox, 'REFUSED', null) from outbox"
        );
        execute(&self.db, &death).await;
        let failure_job = self.running[at].iter().rev().find_map(|declared| declared.failure_job);
        assert_eq!(
            texts(&self.db, "select job_type from job where death is not null").await,
            failure_job.as_slice()
        );
        let attempts =
            texts(&self.db, "select max_attempts::text from tailcar_job_detail where death is null").await;
        assert_eq!(attempts, [last.max_attempts.to_string()]);
    }

    /// Lets the hosts take turns at enqueuing three minutes of ticks, half a minute at a time. The step before that has taken a
    /// minute, in which nobody has enqueued any.
    async fn check_ticks(&mut self) {
        let time_passes = "update tailcar_schedule set enqueued_until = enqueued_until - interval '4 min'";
        execute(&self.db, &format!("delete from job; {time_passes}")).await;
        let mut schedulers = Vec::new();
        for host in &self.hosts {
            schedulers.push((host.release.periodic(), host.holds.renew(&self.db).await.unwrap()));
        }
        for turn in 1..=6 {
            self.random.shuffle(&mut schedulers);
            for (periodic, assignment) in &schedulers {
                periodic.enqueue_assigned(&self.db, TimeDelta::seconds(30 * turn), assignment).await.unwrap();
            }
        }
        for (at, name) in NAMES.into_iter().enumerate() {
            let all = "select extract(epoch from substr(job_key, 6, 20)::timestamptz)::bigint from job where job_type = $1 order by 1";
            let ticks: Vec<i64> = sqlx::query_scalar(all).bind(name).fetch_all(&self.db).await.unwrap();
            let seconds: Vec<_> = ticks.iter().take(3).map(|tick| tick % 60).collect();
            let fits = |declared: Declared| seconds == declared.tick.map(i64::from).as_slice().repeat(3);
            // While the destination's own fleet is scaled to zero, any one release may advance its schedule.
            let mut others = self.hosts.iter().filter_map(|host| host.release.0[at]).peekable();
            let is_right =
                self.running[at].last().copied().map_or(others.peek().is_none() || others.any(fits), fits);
            assert!(is_right, "{name} has ticks at {seconds:?}");

            // The ticks of one schedule are 60 s apart. A move makes that 30 or 90 s, and a lost tick at least 120.
            let across: Vec<_> = self.last_tick[at].iter().chain(&ticks).collect();
            assert!(
                across.windows(2).all(|pair| (1..120).contains(&(pair[1] - pair[0]))),
                "{name}: {across:?}"
            );
            self.last_tick[at] = ticks.last().map(|tick| tick - 4 * 60);
        }
    }

    async fn check_burial(&self, at: usize) {
        execute(&self.db, &format!("delete from job; select tailcar_enqueue_job('{}')", NAMES[at])).await;
        // The first admission may only apply a changed limit.
        for _ in 0..2 {
            admit(&self.db, NAMES[at]).await.unwrap();
        }
        let is_buried = !find_unroutable(&self.db, &[], Duration::ZERO, 1).await.unwrap().is_empty();
        assert_eq!(is_buried, !self.is_of_workers[at], "by a relay that lacks {}", NAMES[at]);
    }
}

#[testkit::test(OwnSchema)]
async fn what_is_in_force_depends_only_on_who_runs_now(db: PgPool) {
    let setting = |name, default| std::env::var(name).map_or(default, |value| value.parse::<u64>().unwrap());
    let first = setting("MODEL_SEED", 0);
    for seed in first..first + setting("MODEL_CASES", 3) {
        println!("MODEL_SEED={seed}");
        execute(&db, "truncate tailcar_host, tailcar_worker_destination, tailcar_limit, tailcar_job_type, tailcar_schedule, lane cascade").await;
        let mut random = Rng::with_seed(seed);
        let releases = [(); 3].map(|()| Release::random(&mut random));
        let (hosts, running, last, is_of_workers, last_tick) = Default::default();
        let mut history =
            History { db: db.clone(), random, releases, hosts, running, last, is_of_workers, last_tick };
        for _ in 0..20 {
            history.step().await;
            for at in 0..2 {
                history.update_model(at);
                history.check_limit_and_failure_job(at).await;
                history.check_burial(at).await;
            }
            history.check_ticks().await;
        }
    }
}
