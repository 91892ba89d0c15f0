//! The outbox of one generated day, and what can happen to the jobs of a type in it.

use std::cell::Cell;

use sqlx::{AssertSqlSafe, PgPool, Postgres, Transaction};

use crate::api::execute;

pub const SLOTS: u32 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Host {
    Workers,
    Stack,
}

pub struct Day {
    db: PgPool,
    pub host: Host,
    pub random: fastrand::Rng,
    locks: Vec<Transaction<'static, Postgres>>,
}

/// The jobs of one type.
pub struct Jobs {
    pub job_type: String,
    pub destination: String,
    /// An expression of SQL, in which `n` counts the jobs.
    pub group: &'static str,
}

impl Day {
    /// Each of the destinations that stories share has a type that has just succeeded, and a nightly schedule.
    pub async fn begin(db: &PgPool, host: Host, random: fastrand::Rng) -> Self {
        let mut day = Self { db: db.clone(), host, random, locks: Vec::new() };
        let tables = "job lane tailcar_limit tailcar_worker tailcar_job_type tailcar_schedule tailcar_admission \
                      tailcar_type_throughput tailcar_start_failure tailcar_group_note tailcar_group_look";
        for table in tables.split_whitespace() {
            day.run(&format!("delete from {table}")).await;
        }
        let concurrency = day.random.u32(5..9);
        for (name, limit) in [
            ("plain", "null, false, null, null".to_owned()),
            ("limited", format!("{concurrency}, false, null, null")),
            ("ordered", "1, true, null, null".to_owned()),
            ("rated", "null, false, 1, '1 day'".to_owned()),
        ] {
            day.declare(name, &limit).await;
            let neighbour =
                Jobs { job_type: format!("good-{name}"), destination: name.to_owned(), group: "null" };
            day.run(&format!(
                "insert into tailcar_job_type values ('good-{name}', '{name}', 8, null, '2 s', '5 min', '{{\"CRON_TZ=UTC 0 3 * * *\"}}', '',
                                                      now() + '1 hour');
                 insert into tailcar_schedule values ('good-{name}', now() + '1 min')"
            ))
            .await;
            day.succeed(&neighbour, 2).await;
        }
        day
    }

    /// `limit` has the concurrency, whether it is in order, the rate of a group, and its period.
    pub async fn declare(&self, name: &str, limit: &str) {
        let host = match self.host {
            Host::Stack => format!("insert into lane (destination, relayed_at) values ('{name}', now())"),
            Host::Workers => format!(
                "insert into lane (destination) values ('{name}');
                 select tailcar_heartbeat(gen_random_uuid(), 'host-of-{name}', 7, '', null, '{{\"{name}\": {SLOTS}}}', false, '30 s', 0,
                                          '{{}}', null, null, '1 day', false, 'running', 'running', '{{}}');
                 update tailcar_worker set seen_at = now() + '10 min' where destinations ? '{name}'"
            ),
        };
        self.run(&format!(
            "insert into tailcar_limit (destination, concurrency, in_order, group_rate, group_period, digest, held_until, applied_until)
             values ('{name}', {limit}, '', now() + '1 hour', 'infinity');
             {host}"
        ))
        .await;
    }

    pub async fn run(&self, statements: &str) {
        execute(&self.db, statements).await;
    }

    pub async fn enqueue(&self, jobs: &Jobs, count: u32, run_at: &str) {
        let Jobs { job_type, destination, group } = jobs;
        let arguments =
            format!("'{job_type}', destination => '{destination}', max_attempts => 50, run_at => {run_at}");
        // Under a limit, a job needs a group of its own to be independent of the other stories.
        let is_limited = ["limited", "ordered", "rated"].contains(&destination.as_str());
        let group = if *group == "null" && is_limited { "gen_random_uuid()" } else { group };
        let call = if group == "null" {
            format!("tailcar_enqueue_job({arguments})")
        } else {
            format!("tailcar_enqueue_in_group('{job_type} ' || {group}, {arguments})")
        };
        self.run(&format!("select count({call}) from generate_series(1, {count}) as n")).await;
        self.relay(jobs).await;
    }

    async fn relay(&self, Jobs { job_type, destination, .. }: &Jobs) {
        self.run(&format!("select tailcar_admit('{destination}')")).await;
        if self.host == Host::Stack {
            self.run(&format!(
                "update outbox set send_at = null, sent_at = now() where send_at <= now() and job_type = '{job_type}'"
            ))
            .await;
        }
    }

    /// Claims every job of the type that may start.
    pub async fn claim(&self, Jobs { job_type, destination, .. }: &Jobs) {
        self.run(&format!(
            "select tailcar_claim_job('{destination}', job_id, 0, '1 hour', true) from outbox where job_type = '{job_type}' and not is_parked"
        ))
        .await;
    }

    /// Claims them, and gives them back with the last arguments of `tailcar_give_back`.
    pub async fn attempt(&self, jobs: &Jobs, ending: &str) {
        self.claim(jobs).await;
        self.run(&format!(
            "select tailcar_give_back(outbox, {ending}) from outbox where job_type = '{}' and status = 'CLAIMED'",
            jobs.job_type
        ))
        .await;
        self.relay(jobs).await;
    }

    /// Enqueues so many more, and has every job of the type succeed that may start.
    pub async fn succeed(&self, jobs: &Jobs, count: u32) {
        self.enqueue(jobs, count, "null").await;
        self.claim(jobs).await;
        self.run(&format!(
            "select tailcar_complete(array[job_id], array[claimed_by], null) from outbox where job_type = '{}' and status = 'CLAIMED'",
            jobs.job_type
        ))
        .await;
    }

    /// Awaits `look` while jobs are enqueued, started and finished in the destinations that stories share.
    pub async fn beside_traffic<T>(&self, look: impl Future<Output = T>) -> T {
        let is_over = Cell::new(false);
        let traffic = async {
            for name in ["plain", "limited", "ordered"].into_iter().cycle().take_while(|_| !is_over.get()) {
                self.succeed(
                    &Jobs { job_type: format!("good-{name}"), destination: name.to_owned(), group: "null" },
                    1,
                )
                .await;
            }
        };
        let look = async {
            let seen = look.await;
            is_over.set(true);
            seen
        };
        tokio::join!(Box::pin(look), traffic).0
    }

    /// Moves all that has happened to the type's jobs into the past. What is still to come stays where it is.
    pub async fn elapse(&self, Jobs { job_type, .. }: &Jobs, minutes: u32) {
        let earlier = |table, columns: &str| {
            let each = columns.split(' ').map(|column| {
                format!("{column} = case when {column} <= now() then {column} - interval '{minutes} min' else {column} end")
            });
            let each = each.collect::<Vec<_>>().join(", ");
            format!(
                "update {table} set {each} where job_id in (select job_id from job where job_type = '{job_type}');"
            )
        };
        let updates = [
            earlier("outbox", "enqueued_at next_attempt_at send_at sent_at"),
            earlier("job_success", "enqueued_at finished_at sent_at"),
            earlier("job_death", "enqueued_at finished_at sent_at"),
            earlier("job_failure", "failed_at"),
            earlier("tailcar_turn", "enqueued_at admitted_at"),
        ];
        // A claim's token begins with its time in milliseconds. No trigger fires.
        self.run(&format!(
            "set local session_replication_role = replica;
             {}
             update outbox
                set claimed_by = overlay(replace(claimed_by::text, '-', '')
                                         placing lpad(to_hex(tailcar_claimed_ms(claimed_by) - {minutes} * 60000), 12, '0') from 1)::uuid
              where job_type = '{job_type}' and claimed_by is not null",
            updates.concat()
        ))
        .await;
    }

    /// Locks the type's jobs until the day ends.
    pub async fn lock(&mut self, Jobs { job_type, .. }: &Jobs) {
        let mut tx = self.db.begin().await.unwrap();
        let lock = format!("select from outbox where job_type = '{job_type}' for update");
        sqlx::query(AssertSqlSafe(lock)).execute(&mut *tx).await.unwrap();
        self.locks.push(tx);
    }

    pub async fn some_unfinished_jobs(&self) -> Vec<String> {
        let newest = "select distinct on (job_type) job_id from jobs where finished_at is null order by job_type, created_at desc";
        sqlx::query_scalar(newest).fetch_all(&self.db).await.unwrap()
    }

    pub async fn end(self) {
        for lock in self.locks {
            lock.rollback().await.unwrap();
        }
    }
}
