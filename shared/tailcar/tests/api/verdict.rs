//! The problems that the first page opens with.

use sqlx::PgPool;
use testkit::jobs::queued_job;

use super::{execute, get, read};

const OLD: &str = "update job set enqueued_at = now() - interval '20 minutes'";
const SENT: &str = "update outbox_event set status = 'PUBLISHED', published_at = now()";
const RETRYING: &str = "update job set status = 'RETRY'";
const FLOWING: &str = r#"insert into tailcar_throughput values (now(), '{"news": 90}', '{"news": 9}')"#;
const FAILING: &str = r#"insert into tailcar_throughput values (now(), '{"news": 1}', '{"news": 9}')"#;
const BROKEN: &str = "update lane set failure_count = 3, retry_at = now(), last_error = 'AccessDenied'";
const PAUSED: &str = "update lane set pause_count = 1, paused_until = now() + '1 hour'";
const DEAD: &str = "update job set status = 'DEAD', dead_reason = 'EXPIRED', finished_at = now()";
const QUARANTINED: &str =
    "insert into quarantined_message values ('m', 'q', null, '{}', 1, 'X', 'x', '2020-01-01')";

async fn problems_after(db: &PgPool, statements: &[&str]) -> Vec<String> {
    execute(db, "truncate job, outbox_event, lane, tailcar_throughput, quarantined_message cascade").await;
    queued_job(db).await;
    execute(db, &format!("insert into lane values ('news'); {}", statements.join(";"))).await;
    read(db, "/v1/pipeline").await["problems"].as_array().unwrap().iter().map(ToString::to_string).collect()
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn each_fault_is_one_problem_that_points_at_its_cause(db: PgPool) {
    for (statements, words) in [
        (&[OLD][..], "relay's schedule"),
        (&[OLD, SENT], "No consumer"),
        (&[OLD, SENT, FLOWING], "MaximumConcurrency"),
        (&[OLD, SENT, RETRYING], "run them now"),
        (&[OLD, RETRYING, FAILING], "9 of 10 attempts in news failed"),
        (&[OLD, BROKEN], "AccessDenied"),
        (&["update lane set destination = 'price'"], "no relay knows"),
        (&[OLD, PAUSED], "busy"),
        (&[PAUSED, "update lane set paused_by = 'arn:aws:iam::1:user/ada'"], "Paused by user/ada."),
        (&[DEAD], "1 dead job in news"),
        (&[QUARANTINED], "1 quarantined message "),
        (
            &[RETRYING, FAILING, "update tailcar_throughput set minute = minute - interval '1 hour'"],
            "reconciler",
        ),
    ] {
        let problems = problems_after(&db, statements).await;
        assert!(matches!(&problems[..], [one] if one.contains(words)), "{words}: {problems:?}");
    }
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn ordinary_work_and_faults_that_are_over_are_healthy(db: PgPool) {
    for statements in [
        &[RETRYING, FLOWING][..],
        &[FAILING],
        &[BROKEN, SENT],
        &[PAUSED, "update lane set paused_until = now(), paused_by = 'ada'"],
        &[DEAD, "update job set dismissed_at = now()"],
        &[QUARANTINED, "update quarantined_message set last_seen_at = first_seen_at"],
    ] {
        assert_eq!(problems_after(&db, statements).await, [""; 0], "{statements:?}");
    }
    let (_, page) = get(&db, "/pipeline").await;
    assert!(page.contains("<h1>Healthy</h1>") && !page.contains(">Market<"), "{page}");
}
