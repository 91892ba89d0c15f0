//! A key absorbs a repeat of its request and nothing else, however the job is enqueued.

use std::assert_matches;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use serde::{Deserialize, Serialize};
use sqlx::{AssertSqlSafe, PgPool};
use tailcar::repair::operator::order::{Order, Selection};
use tailcar::repair::operator::{cancel::cancel, run_now::run_now};
use tailcar::{Difference, Error, JobRequest, JobState, JobType, Payload};

#[derive(Serialize, Deserialize)]
struct Reminder {}

impl Payload for Reminder {
    const TYPE: JobType = JobType::new("reminder");
}

#[derive(Clone, Copy, Debug)]
enum Way {
    Rust,
    RustBatch,
    Statement,
    Sql,
}

const WAYS: [Way; 4] = [Way::Rust, Way::RustBatch, Way::Statement, Way::Sql];

#[derive(Clone, Copy, Default)]
struct Request {
    group: Option<&'static str>,
    run_at: Option<DateTime<Utc>>,
}

fn in_minutes(minutes: i64) -> Request {
    Request { run_at: Some(Utc::now() + TimeDelta::minutes(minutes)), group: None }
}

impl Request {
    fn job(self, key: &str) -> JobRequest {
        let job = self.group.into_iter().fold(Reminder {}.key(key), JobRequest::group);
        self.run_at.into_iter().fold(job, JobRequest::run_at)
    }

    /// Returns whether the job is new, or the error's message.
    async fn enqueue(self, db: &PgPool, way: Way, key: &str) -> Result<bool, String> {
        let (mut connection, job) = (db.acquire().await.unwrap(), self.job(key));
        let is_new = match way {
            Way::Rust => job.enqueue(&mut connection).await.map(|job| job.is_new),
            Way::RustBatch => tailcar::enqueue_all(&mut connection, [job, Reminder {}.into()])
                .await
                .map(|jobs| jobs[0].is_new),
            Way::Statement => {
                let statement = job.statement().map_err(|error| error.to_string())?;
                let row = sqlx::query_as::<_, (String, bool)>(statement.sql).bind(statement.parameter);
                row.fetch_one(&mut *connection).await.map(|(_, is_new)| is_new).map_err(Error::from)
            }
            Way::Sql => {
                let call = if self.group.is_some() {
                    "tailcar_enqueue_in_group($3, "
                } else {
                    "tailcar_enqueue_job("
                };
                let sql =
                    format!("select outcome = 'CREATED', $3 from {call}'reminder', key => $1, run_at => $2)");
                let row = sqlx::query_scalar(AssertSqlSafe(sql)).bind(key).bind(self.run_at).bind(self.group);
                row.fetch_one(&mut *connection).await.map_err(Error::from)
            }
        };
        is_new.map_err(|error| format!("{error:?}"))
    }

    async fn assert_known(self, db: &PgPool, key: &str) {
        for way in WAYS {
            assert_eq!(self.enqueue(db, way, key).await, Ok(false), "{key} by {way:?}");
        }
    }

    async fn assert_conflicts(self, db: &PgPool, key: &str, words: &[&str]) {
        for way in WAYS {
            let error = self.enqueue(db, way, key).await.unwrap_err();
            assert!(words.iter().all(|word| error.contains(word)), "{way:?}: {error}");
        }
        let ignored = self.job(key).ignore_conflict().enqueue(&mut db.acquire().await.unwrap()).await;
        assert!(!ignored.unwrap().is_new);
    }
}

fn order(key: &str) -> Order {
    let selection = Selection::Ids(vec![Reminder {}.key(key).id()]);
    Order { selection, dry_run: false, who: "on call".to_owned(), why: "a test".to_owned() }
}

#[testkit::test(OwnSchema)]
async fn request_for_another_time_conflicts_and_names_reschedule(db: PgPool) {
    for way in WAYS {
        let [soon, later] = ["soon", "later"].map(|name| format!("{name} by {way:?}"));
        assert_eq!(Request::default().enqueue(&db, way, &soon).await, Ok(true));
        assert_eq!(in_minutes(600).enqueue(&db, way, &later).await, Ok(true));

        for (key, request) in
            [(&soon, in_minutes(5)), (&later, in_minutes(605)), (&later, Request::default())]
        {
            request.assert_conflicts(&db, key, &["another time", "reschedule"]).await;
        }
        assert_eq!(Reminder::state(&db, &later).await.unwrap(), Some(JobState::Scheduled));
    }
}

#[testkit::test(OwnSchema)]
async fn late_repeat_is_known_by_its_first_instant_its_first_delay_or_the_jobs_present_time(db: PgPool) {
    for way in WAYS {
        let key = format!("{way:?}");
        in_minutes(600).enqueue(&db, way, &key).await.unwrap();
        testkit::elapse(&db, Duration::from_mins(100)).await;
        let moved = in_minutes(900);
        Reminder::reschedule(&mut db.acquire().await.unwrap(), &key, moved.run_at.unwrap()).await.unwrap();

        for request in [in_minutes(500), in_minutes(600), moved] {
            request.assert_known(&db, &key).await;
        }
        in_minutes(550).assert_conflicts(&db, &key, &["another time"]).await;
    }
}

#[testkit::test(OwnSchema)]
async fn every_past_time_means_now(db: PgPool) {
    in_minutes(-5).enqueue(&db, Way::Rust, "past").await.unwrap();
    in_minutes(5).enqueue(&db, Way::Rust, "passed").await.unwrap();
    testkit::elapse(&db, Duration::from_mins(100)).await;

    for request in [in_minutes(-1_000), in_minutes(-95), Request::default()] {
        request.assert_known(&db, "past").await;
        request.assert_known(&db, "passed").await;
    }
}

#[testkit::test(OwnSchema)]
async fn request_for_another_group_conflicts(db: PgPool) {
    let [none, acme, other] =
        [None, Some("acme"), Some("other")].map(|group| Request { group, run_at: None });
    none.enqueue(&db, Way::Sql, "alone").await.unwrap();
    acme.enqueue(&db, Way::Sql, "grouped").await.unwrap();

    acme.assert_known(&db, "grouped").await;
    for (key, request) in [("alone", acme), ("grouped", other), ("grouped", none)] {
        request.assert_conflicts(&db, key, &["another group"]).await;
    }
}

#[testkit::test(OwnSchema)]
async fn job_that_the_service_has_cancelled_conflicts_until_it_is_rescheduled(db: PgPool) {
    let (request, mut connection) = (Request::default(), db.acquire().await.unwrap());
    request.job("k").enqueue(&mut connection).await.unwrap();
    Reminder::cancel(&mut connection, "k").await.unwrap();

    let error = request.job("k").enqueue(&mut connection).await.unwrap_err();
    assert_matches!(error, Error::Conflict(conflict) if conflict.difference == Difference::Cancelled);
    let tried = sqlx::query_scalar::<_, String>(
        "select outcome from tailcar_try_enqueue_job('reminder', key => 'k')",
    );
    assert_eq!(tried.fetch_one(&mut *connection).await.unwrap(), "CONFLICT");
    drop(connection);
    request.assert_conflicts(&db, "k", &["was cancelled", "reschedule"]).await;

    Reminder::reschedule(&mut db.acquire().await.unwrap(), "k", Utc::now()).await.unwrap();
    request.assert_known(&db, "k").await;
}

#[testkit::test(OwnSchema)]
async fn redelivered_request_is_known_whatever_an_operator_has_done(db: PgPool) {
    let request = in_minutes(600);
    request.enqueue(&db, Way::Rust, "k").await.unwrap();
    // A reschedule to an earlier time cancels the job on its way.
    Reminder::reschedule(&mut db.acquire().await.unwrap(), "k", in_minutes(300).run_at.unwrap())
        .await
        .unwrap();

    run_now(&db, &order("k")).await.unwrap();
    request.assert_known(&db, "k").await;
    cancel(&db, &order("k")).await.unwrap();
    request.assert_known(&db, "k").await;

    assert_eq!(Reminder::state(&db, "k").await.unwrap(), Some(JobState::Cancelled));
}

#[testkit::test(OwnSchema)]
async fn empty_key_is_refused_and_a_blank_one_is_not(db: PgPool) {
    for way in WAYS {
        let error = Request::default().enqueue(&db, way, "").await.unwrap_err();
        assert!(error.contains("key is empty"), "{way:?}: {error}");
    }
    let in_bulk = r#"select tailcar_enqueue('[{"job_type": "a", "destination": "a", "payload": {}, "identity": {"key": ""}}]')"#;
    for sql in [in_bulk, "select tailcar_try_enqueue_job('a', key => '')"] {
        assert!(
            sqlx::query(sql).execute(&db).await.unwrap_err().to_string().contains("key is empty"),
            "{sql}"
        );
    }
    assert_eq!(Request::default().enqueue(&db, Way::Rust, " ").await, Ok(true));
}
