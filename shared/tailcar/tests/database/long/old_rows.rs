//! An upgrade converts the rows of earlier releases once, and they mean the same afterwards.

use std::time::Duration;

use sqlx::PgPool;
use tailcar::database::job_types::{Declaration, add_missing};
use tailcar::{JobType, migrate};
use testkit::releases::{WITH_WORKERS, restore_schema};

use crate::database::fixtures::{execute, texts};

/// Restores the schema of 0.1.5 with a job for each of `jobs`: its key, and the assignments that bring its row into shape.
async fn old_jobs(db: &PgPool, jobs: &[(&str, &str)]) {
    restore_schema(db, WITH_WORKERS).await;
    // The rows are arranged directly, as if releases without these triggers had written them.
    execute(db, "alter table tailcar_outbox.job disable trigger job_redriven").await;
    for (key, assignments) in jobs {
        let job = format!(
            "select tailcar_outbox.tailcar_enqueue_job('mail', key => '{key}');
             update tailcar_outbox.job set {assignments} where job_key = '{key}'"
        );
        execute(db, &job).await;
    }
}

#[testkit::test(Empty)]
async fn redriven_job_keeps_the_number_that_its_workflow_was_started_with(db: PgPool) {
    let redriven = |rest| format!("redrive_generation = 2, workflow_generation = 1, {rest}");
    let jobs = [
        ("a not claimed since", redriven("attempt_count = 0")),
        (
            "b claimed by a later release",
            redriven("status = 'RETRY', attempt_count = 1, keeps_workflow = true"),
        ),
        ("c failed in the first release", redriven("status = 'RETRY', attempt_count = 1")),
        ("d released by the first release", redriven("status = 'RETRY', blocked_count = 1")),
        ("e snoozed by the first release", redriven("status = 'RETRY', deferred_count = 1")),
    ];
    old_jobs(&db, &jobs.each_ref().map(|(key, assignments)| (*key, assignments.as_str()))).await;

    migrate(&db).await.unwrap();

    let numbers = "select workflow_generation::text from tailcar_outbox.tailcar_job_detail order by job_key";
    assert_eq!(texts(&db, numbers).await, ["1", "1", "2", "2", "2"]);
}

#[testkit::test(Empty)]
async fn last_attempt_has_ended_as_the_earlier_release_said(db: PgPool) {
    let no_handler = "last_error = 'the pipeline has no handler for mail jobs in mail', deferred_count = 1";
    let jobs = [
        ("a", "last_error = null"),
        ("b", "last_error = 'down'"),
        ("c", "last_error = 'quiet hours', deferred_count = 1"),
        ("d", "last_error = 'locked', deferred_count = 1, blocked_count = 1"),
        ("e", no_handler),
        ("f", &format!("{no_handler}, last_ending = 'snoozed'")),
        ("g", &format!("{no_handler}, last_ending = 'failed'")),
    ];
    old_jobs(&db, &jobs).await;
    let ending = "select coalesce(tailcar_outbox.tailcar_last_ending(last_ending, last_error, blocked_count, deferred_count), '')
                    from tailcar_outbox.job order by job_key";
    let before = texts(&db, ending).await;

    migrate(&db).await.unwrap();

    assert_eq!(before, ["", "failed", "snoozed", "other", "no_handler", "no_handler", "failed"]);
    let ending =
        "select coalesce(tailcar_outbox.tailcar_last_ending(last_ending, last_error, blocked_count), '')
                    from tailcar_outbox.tailcar_job_detail order by job_key";
    assert_eq!(texts(&db, ending).await, before);
}

#[testkit::test(Empty)]
async fn crashes_are_counted_from_failures_that_stored_only_their_error(db: PgPool) {
    old_jobs(&db, &[("a", "status = 'RETRY', attempt_count = 4")]).await;
    let failures = "insert into tailcar_outbox.job_failure (job_id, redrive_generation, attempt, error, has_ended)
                    select job_id, 0, failure.*
                      from tailcar_outbox.job,
                           (values (1, 'down', null), (2, 'the attempt never ended: says the service', true),
                                   (3, 'the attempt never ended: its function was killed', null), (4, 'killed', false)) as failure";
    execute(&db, failures).await;

    migrate(&db).await.unwrap();

    let ended = "select has_ended::text from tailcar_outbox.job_failure order by attempt";
    assert_eq!(texts(&db, ended).await, ["true", "true", "false", "false"]);
    let crashes =
        "select tailcar_outbox.tailcar_crashes(job_id, 0, attempt_count)::text from tailcar_outbox.outbox";
    assert_eq!(texts(&db, crashes).await, ["2"]);
}

#[testkit::test(Empty)]
async fn schedules_still_catch_up_and_a_failure_job_that_was_turned_off_stays_off(db: PgPool) {
    restore_schema(&db, WITH_WORKERS).await;
    let rows = "insert into tailcar_outbox.tailcar_job_type (job_type, destination, max_attempts, backoff_base, backoff_cap, schedules,
                                                             digest, held_until, failure_job_type, failure_digest)
                select name, 'mail', 8, '2 s', '5 min', '{daily}', 'now', now(), 'failed', failure_digest
                  from (values ('a', 'now'), ('b', 'earlier')) as types (name, failure_digest);
                insert into tailcar_outbox.tailcar_schedule (job_type, enqueued_until, expressions)
                values ('a', now(), null), ('b', now(), '{hourly}'), ('c', now(), null)";
    execute(&db, rows).await;

    migrate(&db).await.unwrap();

    let converted = "select concat_ws(' ', job_type, expressions, failure_job_type)
                       from tailcar_outbox.tailcar_schedule left join tailcar_outbox.tailcar_job_type using (job_type)
                      order by 1";
    assert_eq!(texts(&db, converted).await, ["a {daily} failed", "b {hourly}", "c {}"]);
}

#[testkit::test(Empty)]
async fn converted_job_matches_any_repeat_of_its_content_and_keeps_its_limits(db: PgPool) {
    old_jobs(&db, &[("a", "max_attempts = 8"), ("b", "max_attempts = 8")]).await;
    execute(&db, "select tailcar_outbox.tailcar_cancel_job('mail', 'b')").await;

    migrate(&db).await.unwrap();

    let repeats = "select outcome
                     from unnest('{a, b}'::text[]) as name,
                          tailcar_outbox.tailcar_enqueue_in_group('acme', 'mail', key => name, run_at => now() + interval '1 day')";
    assert_eq!(texts(&db, repeats).await, ["KNOWN", "KNOWN"]);
    let mail = JobType::new("mail").max_attempts(3).max_age(Duration::from_micros(1));
    add_missing(&db, &[Declaration::new(&mail, Vec::new())]).await.unwrap();
    let claim = "select concat_ws(' ', action, claim.max_attempts)
                   from tailcar_outbox.outbox,
                        tailcar_outbox.tailcar_claim('mail', tailcar_outbox.tailcar_message(1, 'mail', outbox.job_id, 0), '1 minute') as claim";
    assert_eq!(texts(&db, claim).await, ["RUN 8"]);
}

#[testkit::test(Empty)]
async fn waiting_jobs_without_a_group_come_under_the_limit_and_dead_ones_block_nothing(db: PgPool) {
    let dead = "status = 'DEAD', dead_reason = 'NO', finished_at = now()";
    let parked = "group_name = '', ready_at = now(), next_attempt_at = tailcar_outbox.tailcar_parked()";
    let had_turn = format!("group_name = '', {dead}");
    old_jobs(&db, &[("a", dead), ("b", &had_turn), ("c", parked), ("d", "max_attempts = 8")]).await;
    let limit = "insert into tailcar_outbox.tailcar_limit (destination, concurrency, in_order, digest, held_until, applied_until)
                 values ('mail', 1, true, '', now(), 'infinity')";
    execute(&db, limit).await;

    migrate(&db).await.unwrap();

    for _ in 0..3 {
        execute(&db, "select tailcar_outbox.tailcar_admit('mail')").await;
    }
    let may_start =
        "select job_key from tailcar_outbox.tailcar_job_detail where finished_at is null and not is_parked";
    assert_eq!(texts(&db, may_start).await, ["c"]);
}

#[testkit::test(Empty)]
async fn stored_latest_replaces_only_the_single_type_of_its_destination(db: PgPool) {
    old_jobs(&db, &[]).await;
    let declared = "insert into tailcar_outbox.tailcar_job_type
                           (job_type, destination, max_attempts, backoff_base, backoff_cap, schedules, digest, held_until)
                    select *, 8, '2 s', '2 s', '{}', '', now() from (values ('a', 'one'), ('b', 'two'), ('c', 'two')) as types;
                    insert into tailcar_outbox.tailcar_limit (destination, concurrency, in_order, quiet, at_most, digest, held_until)
                    select unnest('{one, two}'::text[]), 1, false, '1 s', '1 s', '', now()";
    execute(&db, declared).await;

    migrate(&db).await.unwrap();

    let replaced = "select replaces::text from tailcar_outbox.tailcar_limit order by destination";
    assert_eq!(texts(&db, replaced).await, ["{a}", "{}"]);
}
