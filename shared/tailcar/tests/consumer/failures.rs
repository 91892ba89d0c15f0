//! Handlers that fail in different ways: what happens to the job, its message and the other jobs.

use std::assert_matches;
use std::time::Duration;

use serde_json::json;
use sqlx::PgPool;
use tailcar::job::JobStatus;
use tailcar::lambda::telemetry::Chain;
use tailcar::{Failure, JobId, NewJob, WindowRef};
use testkit::Inbox;
use testkit::inbox::{body, event};
use testkit::jobs::{dead_reason_of, new_job, put_in_state, queued, queued_job, row, state_of};
use testkit::windows::{first_minute, opened};

use crate::consumer::script::{Act, Bench};
use crate::consumer::statements::outcomes;

/// Consumes the failing job between two others, which must not be affected.
async fn among_neighbours(db: &PgPool, failing: &JobId, act: Act) -> (Bench, bool) {
    let (before, after) = (queued_job(db).await, queued_job(db).await);
    let bench = Bench::new(db, &[(failing, act)]).await;

    let kept = bench
        .consume(&[("before", body(&before, 0)), ("failing", body(failing, 0)), ("after", body(&after, 0))])
        .await;

    for neighbour in [&before, &after] {
        assert_eq!(state_of(db, neighbour).await, JobStatus::Succeeded);
        assert_eq!(bench.effects_of(neighbour).await, 1);
    }
    assert!(kept.iter().all(|id| id == "failing"), "{kept:?}");
    (bench, !kept.is_empty())
}

#[testkit::test(OwnSchema)]
async fn transient_failure_waits_and_its_message_waits_as_long(db: PgPool) {
    let acts =
        [Act::PrepareFails, Act::PreparePanics, Act::ApplyFails, Act::ApplyPanics, Act::ApplyIsRefused];
    for act in acts {
        let id = queued_job(&db).await;

        let (bench, kept) = among_neighbours(&db, &id, act.clone()).await;

        assert!(kept, "{act:?}");
        assert_eq!(state_of(&db, &id).await, JobStatus::Retry, "{act:?}");
        assert_eq!(bench.effects_of(&id).await, 0, "{act:?}");
        let due: f64 = sqlx::query_scalar(
            "select extract(epoch from next_attempt_at - now())::float8 from jobs where job_id = $1",
        )
        .bind(id.as_str())
        .fetch_one(&db)
        .await
        .unwrap();
        let visibility = f64::from(bench.visibility_of("failing").unwrap());
        assert!((15.0..=40.0).contains(&due), "{act:?}: due in {due}");
        assert!(visibility >= due && visibility < due + 3.0, "{act:?}: {visibility} against {due}");
    }
}

#[testkit::test(OwnSchema)]
async fn cause_of_a_failure_is_kept_in_the_row(db: PgPool) {
    let id = queued_job(&db).await;

    among_neighbours(&db, &id, Act::PreparePanics).await;

    assert_eq!(row(&db, &id).await["last_error"], "the handler panicked: prepare fell over");
}

#[testkit::test(OwnSchema)]
async fn permanent_failure_is_dead_for_its_reason_and_acknowledged(db: PgPool) {
    let id = queued_job(&db).await;

    let (bench, kept) = among_neighbours(&db, &id, Act::PrepareFailsForGood).await;

    assert!(!kept);
    assert_eq!(dead_reason_of(&db, &id).await.as_deref(), Some("ARTIFACT_MISSING"));
    assert_eq!(bench.effects_of(&id).await, 0);
}

#[testkit::test(OwnSchema)]
async fn subject_that_changed_is_stale_and_acknowledged(db: PgPool) {
    let id = queued_job(&db).await;

    let (bench, kept) = among_neighbours(&db, &id, Act::ApplyIsStale).await;

    assert!(!kept);
    assert_eq!(dead_reason_of(&db, &id).await.as_deref(), Some("STALE"));
    assert_eq!(bench.effects_of(&id).await, 0);
}

#[testkit::test(OwnSchema)]
async fn failure_of_the_last_attempt_is_dead_and_acknowledged(db: PgPool) {
    let id = queued(&db, &NewJob { max_attempts: 1, ..new_job("last") }).await;

    let (_, kept) = among_neighbours(&db, &id, Act::ApplyFails).await;

    assert!(!kept);
    assert_eq!(dead_reason_of(&db, &id).await.as_deref(), Some("ATTEMPTS_EXHAUSTED"));
}

#[testkit::test(OwnSchema)]
async fn job_that_finds_no_time_is_not_claimed_and_gets_a_new_message_at_once(db: PgPool) {
    let id = queued_job(&db).await;
    let tried = queued(&db, &NewJob { max_attempts: 2, ..new_job("tried") }).await;
    put_in_state(&db, &tried, JobStatus::Retry).await;
    let state = "select (to_jsonb(job) - '{message_status, sent_at, send_at}'::text[])::text from tailcar_job_detail as job where job_id = $1";
    let state = || sqlx::query_scalar::<_, String>(state).bind(tried.as_str()).fetch_one(&db);
    let untouched = state().await.unwrap();
    let bench = Bench::new(&db, &[]).await;

    let messages = [("new", body(&id, 0)), ("tried", body(&tried, 0))];
    let kept = bench.consume_within(&messages, Duration::from_secs(4)).await;

    assert_eq!((kept.len(), bench.prepared().len()), (0, 0));
    assert_eq!(state_of(&db, &id).await, JobStatus::Pending);
    assert_eq!(state().await.unwrap(), untouched);
    let due_again = "select count(*) from outbox where sent_at is null and send_round = 1 and send_at > next_attempt_at and send_at <= now()";
    assert_eq!(testkit::number::whole(&db, due_again).await, 2);
}

#[testkit::test(OwnSchema)]
async fn message_that_cannot_be_handed_back_stays_and_comes_back_later_each_time(db: PgPool) {
    let id = queued_job(&db).await;
    let bench = Bench::new(&db, &[]).await;
    let mut event = event(&[("locked", body(&id, 0))]);
    event["Records"][0]["attributes"]["ApproximateReceiveCount"] = "6".into();
    let mut relay = db.begin().await.unwrap();
    sqlx::query("select from outbox for update").execute(&mut *relay).await.unwrap();

    bench.consume_event(event, Duration::from_secs(4)).await;

    assert_eq!(bench.visibility_of("locked"), Some(32));
}

#[testkit::test(OwnSchema, medium)]
async fn what_stays_in_the_way_costs_no_attempt(db: PgPool) {
    let mut script = Vec::new();
    for code in ["55P03", "40P01", "40001", "53300"] {
        script.push((queued_job(&db).await, Act::Meets(code)));
    }
    let neighbour = queued_job(&db).await;
    let bench = Bench::new(&db, &script.iter().map(|(id, act)| (id, act.clone())).collect::<Vec<_>>()).await;
    let ids: Vec<_> = script.into_iter().map(|(id, _)| id).chain([neighbour]).collect();

    let messages: Vec<_> = ids.iter().map(|id| (id.as_str(), body(id, 0))).collect();
    bench.consume_within(&messages, Duration::from_secs(7)).await;

    assert_eq!(outcomes(&db, &ids).await, ["RETRY 0", "RETRY 0", "RETRY 0", "RETRY 0", "SUCCEEDED 1"]);
}

#[testkit::test(OwnSchema)]
async fn statement_that_takes_too_long_is_a_failure_of_its_job(db: PgPool) {
    let id = queued_job(&db).await;

    among_neighbours(&db, &id, Act::Meets("57014")).await;

    assert_eq!(row(&db, &id).await["attempt_count"], 1);
}

#[testkit::test(OwnSchema)]
async fn job_that_is_told_later_waits_alone_for_as_long_as_its_handler_says(db: PgPool) {
    let id = queued(&db, &NewJob { max_attempts: 1, ..new_job("later") }).await;

    let (bench, kept) = among_neighbours(&db, &id, Act::Later(Some(Duration::from_secs(50)))).await;

    assert!(kept);
    assert!((45..=50).contains(&bench.visibility_of("failing").unwrap()));
    let row = row(&db, &id).await;
    assert_eq!((&row["attempt_count"], &row["last_error"]), (&json!(0), &json!("too early")));
}

#[testkit::test(OwnSchema)]
async fn busy_pauses_the_whole_destination(db: PgPool) {
    let id = queued_job(&db).await;
    let bench = Bench::new(&db, &[(&id, Act::Busy(Some(Duration::from_secs(100))))]).await;
    assert_eq!(bench.consume(&[("failing", body(&id, 0))]).await, [""; 0]);
    let next = queued_job(&db).await;

    assert_eq!(bench.consume(&[("next", body(&next, 0))]).await, [""; 0]);

    assert_eq!(row(&db, &id).await["attempt_count"], 0);
    assert_eq!(state_of(&db, &next).await, JobStatus::Pending);
    let paused = "select count(*) from lane where paused_until > now() + interval '1 minute'";
    assert_eq!(testkit::number::whole(&db, paused).await, 1);
}

#[testkit::test(OwnSchema)]
async fn busy_stops_the_rest_of_its_batch_and_counts_nothing_against_it(db: PgPool) {
    let jobs = [queued_job(&db).await, queued_job(&db).await, queued_job(&db).await];
    let bench = Bench::new(&db, &[(&jobs[1], Act::Busy(None))]).await;

    bench.consume(&jobs.each_ref().map(|job| (job.as_str(), body(job, 0)))).await;

    assert_eq!(bench.prepared(), jobs[..2]);
    assert_eq!(state_of(&db, &jobs[0]).await, JobStatus::Succeeded);
    let rest = row(&db, &jobs[2]).await;
    assert_eq!(rest["status"], "RETRY");
    assert_eq!([&rest["attempt_count"], &rest["blocked_count"], &rest["deferred_count"]], [0, 0, 0]);
}

#[testkit::test(OwnSchema)]
async fn busy_obeys_a_long_retry_after_up_to_a_day(db: PgPool) {
    for (asked, hours) in [(Duration::from_hours(1), 1), (Duration::MAX, 24)] {
        let id = queued_job(&db).await;
        let bench = Bench::new(&db, &[(&id, Act::Busy(Some(asked)))]).await;

        bench.consume(&[("m", body(&id, 0))]).await;

        let paused = "delete from lane returning round(extract(epoch from paused_until - now()) / 3600)::int";
        assert_eq!(sqlx::query_scalar::<_, i32>(paused).fetch_one(&db).await.unwrap(), hours);
    }
}

#[testkit::test(OwnSchema)]
async fn busy_pauses_for_a_second_at_least_and_for_two_by_default(db: PgPool) {
    for (asked, seconds) in [(Some(Duration::ZERO), 1), (Some(Duration::from_secs(1)), 1), (None, 2)] {
        let id = queued_job(&db).await;

        Bench::new(&db, &[(&id, Act::Busy(asked))]).await.consume(&[("m", body(&id, 0))]).await;

        let paused = "delete from lane returning extract(epoch from paused_until - paused_at)::int";
        assert_eq!(sqlx::query_scalar::<_, i32>(paused).fetch_one(&db).await.unwrap(), seconds);
    }
}

/// Writers in other languages may enqueue the job before its window exists.
#[testkit::test(OwnSchema)]
async fn job_whose_window_is_not_there_yet_waits_for_it(db: PgPool) {
    let window = WindowRef { dataset: "us8".to_owned(), start: first_minute(), generation: 1 };
    let id = queued(&db, &NewJob { window: Some(window), ..new_job("early") }).await;
    let bench = Bench::new(&db, &[]).await;

    assert_eq!(bench.consume(&[("m", body(&id, 0))]).await, ["m"]);
    opened(&db, first_minute()).await;
    testkit::jobs::wait(&db, &id, Duration::ZERO).await;

    assert_eq!(bench.consume(&[("m", body(&id, 0))]).await, Vec::<String>::new());
    assert_eq!(bench.effects_of(&id).await, 1);
}

#[testkit::test(OwnSchema)]
async fn queue_that_can_not_be_told_costs_nothing_but_time(db: PgPool) {
    for inbox in [Inbox::unreachable(), Inbox::without("m")] {
        let id = queued_job(&db).await;
        let bench = Bench::with(&db, &[(&id, Act::PrepareFails)], inbox).await;

        assert_eq!(bench.consume(&[("m", body(&id, 0))]).await, ["m"]);

        assert_eq!(state_of(&db, &id).await, JobStatus::Retry);
    }
}

#[testkit::test(OwnSchema)]
async fn database_that_is_away_fails_the_whole_invocation(db: PgPool) {
    let id = queued_job(&db).await;
    let bench = Bench::new(&db, &[]).await;
    db.close().await;

    let left = tailcar::lambda::time_left::TimeLeft::lasting(Duration::from_mins(1));
    let error = bench.engine.consume(event(&[("m", body(&id, 0))]), left).await.unwrap_err();

    assert_matches!(error, tailcar::consumer::Error::Claim(_));
}

#[testkit::test(OwnSchema)]
async fn database_that_goes_away_under_every_job_fails_the_whole_invocation(db: PgPool) {
    let id = queued_job(&db).await;
    let bench = Bench::new(&db, &[(&id, Act::DatabaseGone)]).await;

    let left = tailcar::lambda::time_left::TimeLeft::lasting(Duration::from_secs(6));
    let error = bench.engine.consume(event(&[("m", body(&id, 0))]), left).await.unwrap_err();

    assert_matches!(error, tailcar::consumer::Error::NoOutcome);
}

#[testkit::test(OwnSchema)]
async fn text_of_a_refused_statement_has_no_line_of_the_servers_source(db: PgPool) {
    let refused = async || sqlx::query("select 1 / 0").execute(&db).await.unwrap_err();
    let said = "error returned from database: division by zero";
    let failures: [(tailcar::Failed, String); 3] = [
        (refused().await.into(), said.to_owned()),
        (anyhow::Error::from(refused().await).into(), said.to_owned()),
        (anyhow::Error::from(refused().await).context("not billed").into(), format!("not billed: {said}")),
    ];

    for (error, text) in failures {
        assert_eq!(Chain(&Failure::from(error)).to_string(), text);
    }
}

#[testkit::test(OwnSchema)]
async fn payload_that_can_not_be_read_is_dead_before_the_handler_is_asked(db: PgPool) {
    let job = NewJob { payload: json!({ "item_id": 7, "revision": "1" }), ..new_job("odd") };
    let id = queued(&db, &job).await;

    let bench = Bench::new(&db, &[]).await;
    let kept = bench.consume(&[("odd", body(&id, 0))]).await;

    assert!(kept.is_empty(), "{kept:?}");
    assert_eq!(dead_reason_of(&db, &id).await.as_deref(), Some("BAD_PAYLOAD"));
    assert!(bench.prepared().is_empty());
    let error = row(&db, &id).await["last_error"].as_str().unwrap().to_owned();
    assert!(error.starts_with("the payload does not match the job type news: invalid type"), "{error}");
}

#[testkit::test(OwnSchema)]
async fn payload_beyond_what_json_is_in_rust_is_dead_alone(db: PgPool) {
    let id = queued_job(&db).await;
    sqlx::query("update job set payload = '{\"item_id\": 1e400}'").execute(&db).await.unwrap();

    let (_, kept) = among_neighbours(&db, &id, Act::PrepareFails).await;

    assert!(!kept);
    let dead = "select dead_reason from jobs where payload ->> 'item_id' like '1000%'";
    assert_eq!(sqlx::query_scalar::<_, String>(dead).fetch_one(&db).await.unwrap(), "BAD_PAYLOAD");
}

#[testkit::test(OwnSchema)]
async fn job_of_another_type_is_dead_and_says_who_sent_it_here(db: PgPool) {
    let id = queued(&db, &NewJob { job_type: "fax".to_owned(), ..new_job("strange") }).await;

    let bench = Bench::new(&db, &[]).await;
    bench.consume(&[("strange", tailcar::job::Message::new("fax", id.clone(), 0).to_body())]).await;

    assert_eq!(dead_reason_of(&db, &id).await.as_deref(), Some("UNKNOWN_JOB_TYPE"));
    let error = row(&db, &id).await["last_error"].clone();
    assert_eq!(error, "the consumer for news runs news jobs, not fax jobs");
}
