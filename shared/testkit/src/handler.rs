//! Tests a handler with what will happen to it: deliveries, repeated ones, and a process that dies halfway.
//!
//! Each test has its own database (`#[sqlx::test(migrations = false)]`), in which the kit creates both
//! schemas. The product's own statements enqueue, claim and complete the jobs; only time is moved by hand.
//!
//! ```
//! # use tailcar::JobType;
//! # use tailcar::consumer::{Failure, Handler, Job};
//! # use serde_json::{Value, json};
//! # use sqlx::migrate::{Migration, MigrationType, Migrator};
//! # use sqlx::{PgConnection, SqlSafeStr};
//! # use tailcar::NewJob;
//! # const GREETING: JobType = JobType::new("greeting");
//! # #[derive(Debug)]
//! # struct Greeter;
//! # impl Handler for Greeter {
//! #     type Payload = Value;
//! #     type Prepared = ();
//! #     fn job_type(&self) -> JobType { GREETING }
//! #     async fn prepare(&self, _: &Job<Value>) -> Result<(), Failure> { Ok(()) }
//! #     async fn apply(&self, tx: &mut PgConnection, job: &Job<Value>, (): ()) -> Result<(), Failure> {
//! #         sqlx::query("insert into greeting values ($1)").bind(job.id().as_str()).execute(tx).await?;
//! #         Ok(())
//! #     }
//! # }
//! # fn greeting(name: &str) -> NewJob {
//! #     NewJob::new(&GREETING, GREETING.identity().text("name", name), json!({ "name": name }))
//! # }
//! # #[tokio::main]
//! # async fn main() {
//! # let table = "create table greeting (job_id text primary key)".into_sql_str();
//! # let first = Migration::new(1, "greetings".into(), MigrationType::Simple, table, false);
//! # let migrations = Migrator::with_migrations(vec![first]);
//! # testkit::pools::scratch(async |db| {
//! let kit = testkit::HandlerKit::new(db, &migrations, Greeter).await;
//! let job = kit.enqueue(&greeting("Ada")).await;
//!
//! kit.die_between_prepare_and_apply(&job).await;
//! kit.die_before_commit(&job).await;
//! kit.deliver_twice(&job).await;
//!
//! kit.assert_succeeded(&job).await;
//! assert_eq!(kit.count("select count(*) from greeting").await, 1);
//! # }).await;
//! # }
//! ```

use std::time::Duration;

use sqlx::PgPool;
use sqlx::migrate::Migrator;
use tailcar::consumer::claim::{ClaimedJob, JobRef, claim_suspect};
use tailcar::consumer::{Engine, Limits};
use tailcar::database::migrate;
use tailcar::job::{JobStatus, Message};
use tailcar::lambda::time_left::TimeLeft;
use tailcar::{Handler, Job, JobId, NewJob, enqueue_one};

use crate::inbox::{self, Inbox};
use crate::{jobs, number};

/// The time of an invocation, longer than any test runs.
const INVOCATION: Duration = Duration::from_mins(1);

/// A handler, its database, and the engine of a consumer.
#[derive(Debug)]
pub struct HandlerKit<H> {
    pub db: PgPool,
    engine: Engine<H, Inbox>,
}

impl<H: Handler> HandlerKit<H> {
    /// Creates the protocol's tables and those of `own` in `db`.
    pub async fn new(db: PgPool, own: &Migrator, handler: H) -> Self {
        migrate::migrate(&db).await.unwrap();
        migrate::migrate_own(&db, own).await.unwrap();
        Self::beside(db, handler)
    }

    /// The same for a database that already has its tables, such as for the second handler of a pipeline.
    pub fn beside(db: PgPool, handler: H) -> Self {
        let engine = Engine::new(db.clone(), Inbox::default(), handler, Limits::default());
        Self { db, engine }
    }

    pub fn handler(&self) -> &H {
        self.engine.handler()
    }

    /// Enqueues `job`. Panics if it exists with other content.
    pub async fn enqueue(&self, job: &NewJob) -> JobId {
        let mut tx = self.db.begin().await.unwrap();
        enqueue_one(&mut tx, job).await.unwrap();
        tx.commit().await.unwrap();
        job.id()
    }

    /// Delivers the job's message once, even if it is not due or somebody still holds it. Returns the job's
    /// state afterwards. A pause of its destination still holds.
    pub async fn deliver(&self, job: &JobId) -> JobStatus {
        self.let_time_pass(job).await;
        self.consume(&[("message", self.body(job).await)]).await;
        jobs::state_of(&self.db, job).await
    }

    /// Delivers it as queues do: two copies in one batch, and another one later.
    pub async fn deliver_twice(&self, job: &JobId) -> JobStatus {
        self.let_time_pass(job).await;
        let body = self.body(job).await;
        self.consume(&[("first", body.clone()), ("second", body.clone())]).await;
        self.consume(&[("third", body)]).await;
        jobs::state_of(&self.db, job).await
    }

    /// Delivers the messages of `jobs` in one batch, as a busy queue does. Returns their states afterwards.
    pub async fn deliver_batch(&self, jobs: &[JobId]) -> Vec<JobStatus> {
        let mut messages = Vec::new();
        for job in jobs {
            self.let_time_pass(job).await;
            messages.push((job.as_str(), self.body(job).await));
        }
        self.consume(&messages).await;
        let mut states = Vec::new();
        for job in jobs {
            states.push(jobs::state_of(&self.db, job).await);
        }
        states
    }

    /// Delivers the messages of all unfinished jobs of the handler's destination, until none is left or no
    /// attempt is made any more. Returns how many are left.
    pub async fn deliver_all(&self) -> usize {
        self.deliver_all_in_batches(1).await
    }

    /// Like [`deliver_all`](Self::deliver_all), with up to `size` messages in a batch.
    pub async fn deliver_all_in_batches(&self, size: usize) -> usize {
        let mut left = self.unfinished().await;
        loop {
            for batch in left.chunks(size) {
                self.deliver_batch(&batch.iter().map(|(job, _)| job.clone()).collect::<Vec<_>>()).await;
            }
            let still = self.unfinished().await;
            if still.is_empty() || still == left {
                return still.len();
            }
            left = still;
        }
    }

    /// The consumer dies after `prepare`, with nothing written.
    pub async fn die_between_prepare_and_apply(&self, job: &JobId) {
        let claimed = self.claim(job).await;
        let prepared = self.handler().prepare(&claimed).await;
        assert!(prepared.is_ok(), "prepare failed: {:?}", prepared.err());
    }

    /// The consumer dies after `apply`, before the commit.
    pub async fn die_before_commit(&self, job: &JobId) {
        let claimed = self.claim(job).await;
        let prepared = self.handler().prepare(&claimed).await.unwrap();
        let mut tx = self.db.begin_with(self.handler().finish_mode().begin()).await.unwrap();
        self.handler().apply(&mut tx, &claimed, prepared).await.unwrap();
        tx.rollback().await.unwrap();
    }

    /// Asserts that the job is done.
    pub async fn assert_succeeded(&self, job: &JobId) {
        let row = jobs::row(&self.db, job).await;
        assert_eq!(row["status"], "SUCCEEDED", "{row:#}");
    }

    /// Asserts that the job is DEAD with `reason`.
    pub async fn assert_dead(&self, job: &JobId, reason: &str) {
        let row = jobs::row(&self.db, job).await;
        assert_eq!(row["dead_reason"], reason, "{row:#}");
    }

    /// The whole number that `query` returns, of any integer type. Panics on anything else, and says what it
    /// got.
    pub async fn count(&self, query: &'static str) -> i64 {
        number::whole(&self.db, query).await
    }

    /// Claims the job for an invocation that will die.
    async fn claim(&self, job: &JobId) -> Job<H::Payload> {
        self.let_time_pass(job).await;
        let asked = self.asked(job).await;
        let job_type = self.handler().job_type();
        let answered = claim_suspect(&self.db, job_type.destination, &asked, INVOCATION).await.unwrap();
        let claimed: ClaimedJob = answered.job.unwrap_or_else(|| panic!("{job}: {:?}", answered.answer));
        Job::read(&job_type, claimed).unwrap()
    }

    async fn asked(&self, job: &JobId) -> JobRef {
        jobs::asked(&self.db, job).await
    }

    async fn body(&self, job: &JobId) -> String {
        let generation = self.asked(job).await.redrive_generation;
        Message::new(self.handler().job_type().name, job.clone(), generation).to_body()
    }

    async fn consume(&self, messages: &[(&str, String)]) {
        self.engine.consume(inbox::event(messages), TimeLeft::lasting(INVOCATION)).await.unwrap();
    }

    /// Ends the job's lease or wait.
    async fn let_time_pass(&self, job: &JobId) {
        sqlx::query(
            "update job set lease_until = now() - interval '1 second' where job_id = $1 and status = 'CLAIMED'",
        )
        .bind(job.as_str())
        .execute(&self.db)
        .await
        .unwrap();
        sqlx::query("update job set next_attempt_at = now() where job_id = $1 and status = 'RETRY'")
            .bind(job.as_str())
            .execute(&self.db)
            .await
            .unwrap();
    }

    /// Every unfinished job, with its number of attempts.
    async fn unfinished(&self) -> Vec<(JobId, i32)> {
        let rows: Vec<(String, i32)> = sqlx::query_as(
            "select job_id, attempt_count from job where destination = $1 and finished_at is null order by enqueued_at, job_id",
        )
        .bind(self.handler().job_type().destination)
        .fetch_all(&self.db)
        .await
        .unwrap();
        rows.into_iter().map(|(id, attempts)| (JobId::try_from(id).unwrap(), attempts)).collect()
    }
}
