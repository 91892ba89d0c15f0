//! A job that dies leaves one error in the log, which says why.

use anyhow::Context;
use tailcar::external;

use super::*;
use crate::worker::log::LOG;

in_each_host!(each_dead_job_has_one_error_with_its_reason_and_its_cause);

async fn fail(job: Job<Call>) -> anyhow::Result<()> {
    if job.is_last_attempt() {
        return Err(std::io::Error::other("down")).context("mailing");
    }
    Err(Failure::permanent("BOUNCED", "no such address")).context("mailing")
}

async fn each_dead_job_has_one_error_with_its_reason_and_its_cause(db: PgPool, host: Host) {
    let crashed = "status = 'CLAIMED', max_attempts = 2, attempt_count = 2, claimed_by = gen_random_uuid(), lease_until = now()";
    let (log, mut jobs) = (&*LOG, Vec::new());
    for (before, reason, cause) in [
        ("max_attempts = 1", "ATTEMPTS_EXHAUSTED", "mailing: down"),
        ("max_attempts = 8", "BOUNCED", "mailing: no such address"),
        (crashed, "ATTEMPTS_EXHAUSTED", "the last attempt never ended"),
        (
            "max_age = '1 s', enqueued_at = now() - interval '1 min', last_error = 'too early'",
            "EXPIRED",
            "too early",
        ),
    ] {
        let id = enqueue(&db, Call {}).await;
        execute(&db, &format!("update outbox set {before} where job_id = '{id}'")).await;
        jobs.push((id, reason, cause));
    }

    host.during(&db, external(fail), until_true(&db, "select bool_and(status = 'DEAD') from jobs")).await;

    for (id, reason, cause) in jobs {
        let errors = log.records_with(&[id.as_str(), r#""level":"ERROR""#]);
        let [error] = &errors[..] else { panic!("{cause}: {errors:?}") };
        assert_eq!(error["job.dead_reason"], reason, "{error}");
        assert!(error["error"].as_str().unwrap().starts_with(cause), "{error}");
    }
}
