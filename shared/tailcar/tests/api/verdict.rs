//! The problems that the first page opens with.

use std::assert_matches;
use std::collections::BTreeMap;
use std::time::Duration;

use sqlx::PgPool;
use tailcar::monitor::Gauges;
use testkit::jobs::queued_job;
use tokio::time::{sleep, timeout};

use super::{execute, get, read};

const OLD: &str = "update outbox set enqueued_at = now() - interval '20 minutes'";
const RUNNING: &str =
    "update outbox set status = 'CLAIMED', attempt_count = 1, claimed_by = gen_random_uuid(),
                                      lease_until = now() + interval '1 h'";
const LEASE_ENDED: &str = "update outbox set lease_until = now() - interval '6 min' where status = 'CLAIMED'";
const CRASHED_AGAIN: &str = r#"update outbox set lease_until = now(); insert into tailcar_throughput values (now(), '{}', '{"news": 1}')"#;
const ANOTHER: &str = "select tailcar_enqueue_job('news')";
const PUBLISHED: &str = "select tailcar_publish('news', 'order.paid', '{}')";
const SENT: &str = "update outbox set send_at = null, sent_at = now()";
const RETRYING: &str = "update outbox set status = 'RETRY', last_error = '503'";
const OVERDUE: &str = "update outbox set next_attempt_at = now() - interval '6 minutes'";
const FLOWING: &str = r#"insert into tailcar_throughput values (now(), '{"news": 90}', '{"news": 9}')"#;
const FAILING: &str = r#"insert into tailcar_throughput values (now(), '{"news": 1}', '{"news": 9}')"#;
const EARLIER_FAILURES: &str = "update job_failure set failed_at = now() - interval '3 min'";
/// Five attempts just now, which the reconciler has not counted yet.
const FAILED: &str = "update outbox set status = 'RETRY', attempt_count = 5, last_error = '503';
                      insert into job_failure select job_id, 0, attempt, '503' from job, generate_series(1, 5) as attempt";
const SUCCEEDED: &str = "select tailcar_enqueue_job('news', max_attempts => 1) from generate_series(1, 5);
                         with ended as (delete from outbox where max_attempts = 1 returning (tailcar_success_of(outbox, null)).*)
                         insert into job_success table ended";
/// Of jobs that newer ones have replaced since.
const LONG_STREAK: &str =
    "insert into tailcar_type_throughput values ('news', now() - interval '16 min', 0, 5, 0, 0, 0, 0, 0)";
const CANNOT_START: &str = "insert into tailcar_start_failure values ('news', 'MAIL_KEY is not set')";
const BROKEN: &str = "update lane set failure_count = 3, retry_at = now(), last_error = 'AccessDenied'";
const PAUSED: &str = "update lane set pause_count = 1, paused_until = now() + '1 hour'";
const DEAD: &str = "select tailcar_record_death(outbox, 'EXPIRED', null) from outbox";
const SCHEDULED: &str = "select tailcar_enqueue_job('news', run_at => now() + '1 day')";
/// By code that has stopped.
const DECLARED: &str = "insert into tailcar_limit (destination, in_order, digest, held_until, applied_until)
                        values ('news', false, '', now() - interval '1 s', 'infinity')";
const OTHER_CODE: &str = "insert into tailcar_job_type values ('price', 'price', 1, null, '1 s', '1 s', '{}', '', now() + '1 hour')";
const STARTING: &str = r#"select tailcar_heartbeat(gen_random_uuid(), '', 7, '', null, '{"news": 2}', false, '1 min', 0, '{}', null, null,
                                                   '0 s', false, 'starting', 'starting', '{}')"#;
const NO_STACK: &str = "update lane set relayed_at = null";
const OF_WORKERS: &str = "insert into tailcar_worker_destination values ('news', '35 days', now())";
const TWO_RELEASES: &str = "insert into tailcar_host select gen_random_uuid(), false, now(), now(), now() + '1 h' from generate_series(1, 2);
                            insert into tailcar_hold select host_id, 'news', true, host_id, to_jsonb(host_id), '[]', now() from tailcar_host";
const QUARANTINED: &str =
    "insert into quarantined_message values ('m', 'q', null, '{}', 1, 'X', 'x', '2020-01-01')";

async fn problems_after(db: &PgPool, statements: &[&str]) -> Vec<String> {
    execute(db, "truncate job, integration_event, lane, tailcar_throughput, tailcar_start_failure, quarantined_message, tailcar_retention").await;
    execute(
        db,
        "delete from tailcar_limit; delete from tailcar_job_type; delete from tailcar_type_throughput; delete from tailcar_worker;
         delete from tailcar_host; delete from tailcar_worker_destination",
    )
    .await;
    queued_job(db).await;
    execute(
        db,
        &format!(
            "insert into lane (destination, relayed_at) values ('news', now()); {}",
            statements.join(";")
        ),
    )
    .await;
    read(db, "/v1/pipeline").await["problems"].as_array().unwrap().iter().map(ToString::to_string).collect()
}

async fn fires_the_alarm(db: &PgPool) -> bool {
    let lines = Gauges::read(db, Vec::new(), BTreeMap::new()).await.unwrap().lines();
    lines.iter().any(|line| line.render("test")["FailingDestinations"] == 1)
}

#[testkit::test(OwnSchema, medium)]
async fn each_fault_is_one_problem_that_points_at_its_cause(db: PgPool) {
    for (statements, words) in [
        (&[OLD][..], "relay's schedule"),
        (&[OLD], "`tailcar run`"),
        (&[RUNNING, ANOTHER, OLD, SENT], "behind other jobs in news"),
        (&[RUNNING, ANOTHER, OLD, FLOWING], "news is behind"),
        (&[RUNNING, ANOTHER, OLD, LEASE_ENDED], "news is stalled"),
        (&[OLD, RUNNING, LEASE_ENDED], "news is stalled: its oldest work has waited 6 min"),
        (&[ANOTHER, ANOTHER, OLD, SENT, RETRYING, SUCCEEDED], "3 jobs of its type have failed"),
        (&[OLD, SENT], "event source mapping"),
        (&[OLD, SENT, FLOWING], "when the jobs ahead of it are done"),
        (&[OLD, SENT, RUNNING, CRASHED_AGAIN], "its consumer has finished no job in the last 5 min"),
        (&[OLD, SENT, RETRYING], "fix its cause and run the job now"),
        (&[OLD, RETRYING, OVERDUE], "news is stalled"),
        (&[OLD, SENT, RETRYING, OVERDUE], "event source mapping"),
        (&[OLD, SENT, RETRYING, OVERDUE, FLOWING], "news is behind"),
        (&[ANOTHER, FAILED, EARLIER_FAILURES, FAILING], "news is failing: 10 of the last 10 attempts failed"),
        (
            &[
                SUCCEEDED,
                "update job_success set finished_at = finished_at - interval '1 min'",
                FLOWING,
                FAILED,
            ],
            "has failed 5 times",
        ),
        (&[FAILED], r#"has failed 5 times: \"503\""#),
        (&[ANOTHER, ANOTHER, FAILED], "pause the destination so that they do not use up their attempts"),
        (&[SENT, CANNOT_START], "MAIL_KEY is not set"),
        (&[RETRYING, FLOWING, LONG_STREAK], "news is failing"),
        (
            &[
                PUBLISHED,
                "delete from job",
                "update integration_event set created_at = now() - interval '6 min'",
            ],
            "an integration event has waited 6 min",
        ),
        (&[OLD, BROKEN], "AccessDenied"),
        (&["update lane set destination = 'price'"], "No pipeline has run"),
        (&[DECLARED, OTHER_CODE], "news was removed from the pipeline, but still has 1 job"),
        (&[OLD, BROKEN, DECLARED, OTHER_CODE], "was removed"),
        (&["delete from job", SCHEDULED, DECLARED, OTHER_CODE], "state=scheduled"),
        (&[OLD, DECLARED], "news is stalled"),
        (&[OLD, DECLARED, OTHER_CODE, OF_WORKERS], "Check that a worker runs this destination"),
        (
            &[TWO_RELEASES, "update tailcar_hold set began_at = now() - interval '1 h'"],
            "disagreed about the limits of news",
        ),
        (&["select setval('tailcar_order_seq', 1, false)"], "which advances tailcar_order_seq"),
        (&[OLD, PAUSED], "busy"),
        (&[PAUSED, "update lane set paused_by = 'arn:aws:iam::1:user/ada'"], "Paused by user/ada."),
        (&[DEAD], "1 dead job in news"),
        (
            &["insert into tailcar_retention (caught_up_at) values (now() - interval '4 hours')"],
            "janitor has not caught up for 4 h",
        ),
        (&[QUARANTINED], "1 quarantined message "),
        (
            &[RETRYING, FAILING, "update tailcar_throughput set minute = minute - interval '1 hour'"],
            "reconciler",
        ),
    ] {
        let problems = problems_after(&db, statements).await;
        assert_matches!(&problems[..], [one] if one.contains(words), "{words}: {problems:?}");
        assert_eq!(
            fires_the_alarm(&db).await,
            statements.contains(&FAILED) && !statements.contains(&EARLIER_FAILURES)
                || statements.contains(&CANNOT_START)
        );
    }
}

#[testkit::test(OwnSchema, medium)]
async fn pause_and_removal_do_not_hide_each_other(db: PgPool) {
    let problems = problems_after(&db, &[OLD, PAUSED, DECLARED, OTHER_CODE]).await;
    assert_matches!(&problems[..], [first, second] if first.contains("was removed") && second.contains("is paused"));
}

#[testkit::test(OwnSchema, medium)]
async fn advice_for_workers_names_no_part_of_a_stack(db: PgPool) {
    for (statements, words) in [
        (&[NO_STACK, OLD][..], "that a worker runs"),
        (&[NO_STACK, OLD, SENT], "that a worker runs"),
        (&[NO_STACK, OLD, FLOWING], "when the jobs ahead of it are done"),
        (&[NO_STACK, "update lane set destination = 'price'"], "misnamed"),
    ] {
        let said = problems_after(&db, statements).await.concat();
        assert!(said.contains(words), "{said}");
        assert!(
            !["relay", "consumer", "MaximumConcurrency"].iter().any(|part| said.contains(part)),
            "{said}"
        );
    }
}

#[testkit::test(OwnSchema, medium)]
async fn ordinary_work_and_faults_that_are_over_are_healthy(db: PgPool) {
    for statements in [
        &[RETRYING, FLOWING][..],
        &[OLD, RUNNING],
        &[OLD, SENT, RUNNING, CRASHED_AGAIN, SUCCEEDED],
        &[OLD, RUNNING, ANOTHER],
        &[OLD, SENT, RETRYING, SUCCEEDED],
        &[FAILING],
        &[RETRYING, FAILING, r#"update tailcar_throughput set failed = '{"news": 3000}'"#],
        &[FAILED, SUCCEEDED],
        &[FAILED, "update outbox set status = 'PENDING'"],
        &[FAILED, "update outbox set redrive_generation = 1"],
        &[FAILED, "delete from job_failure where attempt = 5"],
        &[FAILED, EARLIER_FAILURES],
        &[CANNOT_START, "update tailcar_start_failure set failed_at = now() - interval '1 hour'"],
        &[BROKEN, SENT],
        &[NO_STACK, OLD, STARTING],
        &[OTHER_CODE],
        &[TWO_RELEASES],
        &[DECLARED, OTHER_CODE, "delete from job"],
        &[DECLARED, OTHER_CODE, "update tailcar_job_type set destination = 'news'"],
        &[DECLARED, OTHER_CODE, "update tailcar_job_type set held_until = now()"],
        &[DECLARED, OTHER_CODE, "update tailcar_limit set held_until = now() + '1 hour'"],
        &["insert into tailcar_retention (caught_up_at) values (now() - interval '2 hours')"],
        &[PAUSED, "update lane set paused_until = now(), paused_by = 'ada'"],
        &[DEAD, "update job_death set dismissed_at = now()"],
        &[QUARANTINED, "update quarantined_message set last_seen_at = first_seen_at"],
    ] {
        assert_eq!(problems_after(&db, statements).await, [""; 0], "{statements:?}");
        assert!(!fires_the_alarm(&db).await, "{statements:?}");
    }
    let (_, page) = get(&db, "/pipeline").await;
    assert!(page.contains("<h1>Healthy</h1>") && !page.contains(">Market<"), "{page}");
}

#[testkit::test(OwnSchema, medium)]
async fn healthy_verdict_points_at_retrying_jobs(db: PgPool) {
    for (statement, is_named) in [(SENT, false), (RETRYING, true)] {
        assert_eq!(problems_after(&db, &[statement]).await, [""; 0]);
        assert_eq!(get(&db, "/pipeline").await.1.contains("are waiting to retry"), is_named);
    }
}

#[testkit::test(OwnSchema, medium)]
async fn retry_waits_for_a_pause_unless_it_is_due_later(db: PgPool) {
    let later = "update outbox set next_attempt_at = now() + '2 hours'";
    for (statements, waits) in [
        (&[RETRYING, PAUSED][..], true),
        (&[RETRYING, PAUSED, later], false),
        (&[RETRYING, PAUSED, "update lane set paused_until = now()", OVERDUE], false),
    ] {
        problems_after(&db, statements).await;
        assert_eq!(get(&db, "/pipeline").await.1.contains("after the pause"), waits, "{statements:?}");
    }
}

#[testkit::test(OwnSchema, medium)]
async fn snapshot_is_a_problem_once_it_has_outlasted_many_jobs_and_an_hour_or_jobs_are_late(db: PgPool) {
    let counted = |ago: &str, jobs: u32| {
        format!(
            r#"insert into tailcar_retention default values;
               insert into tailcar_throughput values (now(), '{{"news": {jobs}}}', '{{}}', now() - interval '{ago}')"#
        )
    };
    let mut backup = db.begin_with("begin isolation level repeatable read; select").await.unwrap();
    let pid: i32 = sqlx::query_scalar("select pg_backend_pid()").fetch_one(&mut *backup).await.unwrap();

    for (ago, jobs) in [("50 min", 1_000_000), ("20 hours", 9_999)] {
        assert_eq!(problems_after(&db, &[&counted(ago, jobs)]).await, [""; 0], "{ago}");
    }
    assert_eq!(problems_after(&db, &[&counted("24 hours", 0)]).await.len(), 1);
    let late = problems_after(&db, &[OLD, SENT, &counted("2 min", 10_000)]).await;
    assert_matches!(&late[..], [_, snapshot] if snapshot.contains("That may be why jobs are late"));
    let problems = problems_after(&db, &[&counted("2 hours", 10_000)]).await;
    assert_matches!(&problems[..], [one] if one.contains("held back for at least 2 h"));

    // The transactions of other tests hold it back too, for a moment.
    let until = async |is_seen: &dyn Fn(&str) -> bool| {
        while !is_seen(&read(&db, "/v1/pipeline").await["problems"].to_string()) {
            sleep(Duration::from_millis(50)).await;
        }
    };
    let named = format!("process {pid} of the user postgres");
    timeout(Duration::from_mins(1), until(&|problems| problems.contains(&named))).await.expect(&named);
    backup.rollback().await.unwrap();
    timeout(Duration::from_mins(1), until(&|problems| problems == "[]"))
        .await
        .expect("the problem ends with the snapshot");
}

#[testkit::test(OwnSchema, medium)]
async fn janitor_that_has_never_run_is_missed_three_hours_after_the_upgrade(db: PgPool) {
    let reconciled = "insert into tailcar_throughput values (now(), '{}', '{}', now() - interval '20 hours')";
    for (installed, statement, problems) in
        [("2 hours", reconciled, 0), ("4 hours", reconciled, 1), ("4 hours", "", 0)]
    {
        let upgraded = format!(
            "update tailcar_outbox._sqlx_migrations set installed_on = now() - interval '{installed}'"
        );
        assert_eq!(problems_after(&db, &[&upgraded, statement]).await.len(), problems, "{installed}");
    }
}
