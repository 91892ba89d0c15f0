//! One destination, whose relay and consumer take a step when the test says so. Jobs are named by their keys.

#![allow(dead_code, reason = "the binaries `store` and `long` each use a part of this file")]

use std::ops::RangeInclusive;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use sqlx::{AssertSqlSafe, PgPool, Postgres, Transaction};
use tailcar::attempt::answer::Answer;
use tailcar::attempt::claim::{Answered, Claim, JobRef, claim_suspect};
use tailcar::attempt::finish;
use tailcar::database::Declarations;
use tailcar::database::limits::Declaration;
use tailcar::job::limit::Limits;
use tailcar::relay::admission::{self, Admission};
use tailcar::relay::outbox::{self, Bounds, Cursor, Event};
use tailcar::repair::operator::order::{Order, Selection};
use tailcar::{DeadReason, JobId, JobRequest, JobType, Limit, Payload};
use testkit::give_back;

pub const SYNC: &str = "sync";
pub const HOUR: Duration = Duration::from_hours(1);
pub const TABLES: [&str; 8] = [
    "job",
    "outbox",
    "tailcar_turn",
    "tailcar_group_note",
    "tailcar_group_look",
    "tailcar_admission",
    "tailcar_bookmark",
    "tailcar_group_bookmark",
];
pub const NONE: [&str; 0] = [];

#[derive(Clone, Serialize, Deserialize)]
pub struct Sync {}

impl Payload for Sync {
    const TYPE: JobType = JobType::new(SYNC);
}

/// Another type of the same destination.
#[derive(Clone, Serialize, Deserialize)]
pub struct Index {}

impl Payload for Index {
    const TYPE: JobType = JobType::new("index").destination(SYNC).max_age(Duration::from_hours(10));
}

/// The job `key`, whose group is its letters: `a1` is in `a`. One of only digits has none.
pub fn job(key: &str) -> JobRequest {
    match key.trim_end_matches(char::is_numeric) {
        "" => Sync {}.key(key),
        group => Sync {}.key(key).group(group),
    }
}

pub fn jobs(group: &str, numbers: RangeInclusive<u32>) -> impl Iterator<Item = JobRequest> {
    numbers.map(move |number| job(&format!("{group}{number}")))
}

pub fn declared(rules: &[Limit]) -> [Declaration; 1] {
    let mut limits = Limits::default();
    for rule in rules {
        limits.add(*rule).unwrap();
    }
    [Declaration::with_job_types(SYNC, limits, &[Sync::TYPE.name, Index::TYPE.name])]
}

pub struct Outbox {
    pub db: PgPool,
}

impl Outbox {
    pub async fn new(db: PgPool, rules: &[Limit], keys: &[&str]) -> Self {
        let outbox = Self { db };
        outbox.execute("insert into lane (destination) values ('sync') on conflict do nothing").await;
        outbox.limit(rules).await;
        outbox.add(keys).await;
        outbox
    }

    pub async fn limit(&self, rules: &[Limit]) {
        Declarations::of_limits(declared(rules)).apply_once(&self.db).await.unwrap();
    }

    pub async fn add(&self, keys: &[&str]) {
        self.enqueue(keys.iter().map(|key| job(key))).await;
    }

    pub async fn enqueue(&self, jobs: impl IntoIterator<Item = JobRequest>) {
        tailcar::enqueue_all(&mut self.db.acquire().await.unwrap(), jobs).await.unwrap();
    }

    /// Admits until nothing is left to do at once.
    pub async fn admit(&self) -> Admission {
        for _ in 0..1_000 {
            let admission = admission::admit(&self.db, SYNC).await.unwrap();
            if admission.wait != Some(Duration::ZERO) {
                return admission;
            }
        }
        panic!("the admission never comes to rest");
    }

    /// For a test that counts admissions: on a busy machine, one would stop early at its limit of a second.
    pub async fn lift_time_limit(&self) {
        let function = self.text("select pg_get_functiondef('tailcar_serve_groups'::regproc)").await;
        assert!(function.contains("moment + interval '1 second'"));
        self.execute(&function.replace("moment + interval '1 second'", "'infinity'")).await;
    }

    /// From now on this condition decides whether an admission takes bookmarks. It may use `wasted`, the count of dead rows.
    pub async fn take_bookmarks_if(&self, condition: &str) {
        let function = self.text("select pg_get_functiondef('tailcar_keep_bookmarks'::regproc)").await;
        let (head, rest) = function.split_once("is_worth constant boolean := ").unwrap();
        let (_, tail) = rest.split_once(';').unwrap();
        self.execute(&format!("{head}is_worth constant boolean := {condition};{tail}")).await;
    }

    /// While the result lives, PostgreSQL keeps every dead row, as it does during a backup.
    pub async fn hold_snapshot(&self) -> Transaction<'static, Postgres> {
        self.db
            .begin_with("begin isolation level repeatable read; select from pg_class limit 1")
            .await
            .unwrap()
    }

    /// From now on its relay is one that lingers.
    pub async fn watch(&self) {
        self.execute("update lane set watched_until = now() + interval '1 day'").await;
    }

    /// Sends until nothing is left, while no job starts.
    pub async fn send_all(&self) -> Vec<String> {
        let mut all = Vec::new();
        while let sent @ [_, ..] = &self.send().await[..] {
            all.extend_from_slice(sent);
        }
        all
    }

    pub async fn due_events(&self) -> Vec<Event> {
        let bounds = Bounds { events: 10_000, bytes: usize::MAX, body_bytes: 1_000 };
        outbox::read_due(&self.db, SYNC, Cursor::START, bounds).await.unwrap().events
    }

    /// Does what a relay does, and returns the jobs that got a message, sorted.
    pub async fn send(&self) -> Vec<String> {
        self.admit().await;
        let sent: Vec<_> = self.due_events().await.into_iter().map(|event| event.key).collect();
        outbox::mark_published(&self.db, &sent).await.unwrap();
        let keys = "select job_key from job where job_id = any($1) order by 1";
        let ids: Vec<_> = sent.into_iter().map(|key| key.event_id).collect();
        sqlx::query_scalar(keys).bind(ids).fetch_all(&self.db).await.unwrap()
    }

    pub async fn id(&self, key: &str) -> JobId {
        self.text(&format!("select job_id from job where job_key = '{key}'")).await.try_into().unwrap()
    }

    /// The answer to a message of the job, whether or not one was sent.
    pub async fn ask(&self, key: &str) -> Answered {
        let asked: JobRef = testkit::jobs::asked(&self.db, &self.id(key).await).await;
        claim_suspect(&self.db, SYNC, &asked, HOUR).await.unwrap()
    }

    pub async fn start(&self, key: &str) -> Claim {
        let answered = self.ask(key).await;
        assert_eq!(answered.answer, Answer::Won, "{key}");
        answered.job.unwrap().claim
    }

    pub async fn complete(&self, claim: &Claim) {
        assert_eq!(finish::complete(&self.db, &[claim]).await.unwrap().len(), 1);
    }

    pub async fn succeed(&self, key: &str) {
        self.complete(&self.start(key).await).await;
    }

    /// Its attempt fails, and the next is due after `wait`.
    pub async fn fail(&self, key: &str, wait: Duration) {
        let end = give_back::retry(&self.db, &self.start(key).await, wait, "down").await.unwrap();
        assert_eq!(end, give_back::ClaimEnd::InOutbox);
    }

    /// Its handler says that its group is busy for an hour.
    pub async fn throttle(&self, key: &str) {
        let end = give_back::pause_group(&self.db, &self.start(key).await, HOUR, "429").await.unwrap();
        assert_eq!(end, give_back::ClaimEnd::InOutbox);
    }

    /// Has so many jobs succeed as a worker with one place does, and returns the buffers that this has read.
    pub async fn work(&self, jobs: u32) -> i64 {
        let steps = [
            "select tailcar_admit('sync')",
            "select tailcar_complete(array[job_id], array[claimed_by], null)
               from tailcar_exchange('sync', '{}', '{}', 1, '1 hour', '{}', null, 0)
              where answer = 'won'",
        ];
        let (mut db, mut buffers) = (self.db.acquire().await.unwrap(), 0);
        for step in (0..jobs).flat_map(|_| steps) {
            let run = async |db: &mut sqlx::PgConnection| sqlx::query(step).fetch_one(db).await.unwrap();
            buffers += testkit::outbox::buffers_in(&mut db, &TABLES, run).await.unwrap().1;
        }
        buffers
    }

    pub async fn kill(&self, key: &str) {
        let end = give_back::bury(&self.db, &self.start(key).await, &DeadReason::Handler("NO"), "no").await;
        assert_eq!(end.unwrap(), give_back::ClaimEnd::Dead);
    }

    /// Sends jobs and has them succeed until none is sent; returns them in that order.
    pub async fn drain(&self) -> Vec<String> {
        let mut done = Vec::new();
        loop {
            let sent = self.send().await;
            if sent.is_empty() {
                return done;
            }
            for key in sent {
                self.succeed(&key).await;
                done.push(key);
            }
        }
    }

    /// The job's dead reason, or else its status.
    pub async fn state(&self, key: &str) -> String {
        self.text(&format!("select coalesce(dead_reason, status) from jobs where job_key = '{key}'")).await
    }

    pub async fn order(&self, key: &str) -> Order {
        order(self.id(key).await)
    }

    pub async fn elapse(&self, minutes: u32) {
        testkit::elapse(&self.db, Duration::from_mins(minutes.into())).await;
    }

    pub async fn execute(&self, statements: &str) {
        sqlx::raw_sql(AssertSqlSafe(statements)).execute(&self.db).await.unwrap();
    }

    pub async fn text(&self, query: &str) -> String {
        let query = format!("select coalesce(({query})::text, '')");
        sqlx::query_scalar(AssertSqlSafe(query)).fetch_one(&self.db).await.unwrap()
    }

    pub async fn until(&self, query: &str) {
        let poll = async {
            while self.text(query).await != "true" {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(Duration::from_mins(1), poll).await.expect(query);
    }

    /// Once all jobs have succeeded, nothing of their groups may be left.
    pub async fn assert_tidy(&self) {
        self.admit().await;
        let rows = "select (select count(*) from tailcar_turn) + (select count(*) from tailcar_group_note)
                           + (select count(*) from outbox where is_parked)";
        assert_eq!(self.text(rows).await, "0");
    }
}

pub fn order(id: JobId) -> Order {
    Order {
        selection: Selection::Ids(vec![id]),
        dry_run: false,
        who: "on call".to_owned(),
        why: "a test".to_owned(),
    }
}
