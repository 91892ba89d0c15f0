//! A problem says what has changed, or which worker fails, and its advice follows from that.

use sqlx::PgPool;

use super::{SUCCEED, execute, read};

/// Two workers with one slot each, which have just finished a job.
const WORKERS: &str = r#"
    insert into lane (destination) values ('mail');
    select tailcar_heartbeat(gen_random_uuid(), host, 7, '', null, '{"mail": 1}', false, '30 s', 1, '{}', null, null, '1 day', false,
                             'running', 'running', '{mail}')
      from unnest('{web-1, web-2}'::text[]) as host;
    update tailcar_worker set seen_at = now() + '1 hour';
    select tailcar_enqueue_job('mail');
    with ended as (delete from outbox returning (tailcar_success_of(outbox, null)).*) insert into job_success table ended"#;
const LATE_JOB: &str =
    "select tailcar_enqueue_job('mail'); update outbox set enqueued_at = now() - interval '20 min'";

async fn advice(db: &PgPool) -> String {
    read(db, "/v1/pipeline").await["problems"][0]["advice"].as_str().unwrap().to_owned()
}

/// Stores the reconciler's counts of a backlog that began two hours ago. Until then, 60 jobs of 4 s came each minute.
async fn count_backlog(db: &PgPool, arrivals: u32, finished: u32, run_ms: u32) {
    let counts = format!(
        "delete from tailcar_backlog;
         delete from tailcar_type_throughput;
         insert into tailcar_backlog (destination, measured_at, jobs, job_type, type_share)
         select 'mail', now() - n * interval '1 min', (120 - n) * ({arrivals} - {finished}), 'mail', 1 from generate_series(0, 50) as n;
         insert into tailcar_type_throughput
         select 'mail', date_trunc('minute', now()) - n * interval '1 min', jobs, 0, jobs, jobs * wait_ms, wait_ms, jobs * run_ms, run_ms
           from (values (1, 120, {finished}, 600000, {run_ms}), (121, 200, 60, 50, 4000)) as span (first, last, jobs, wait_ms, run_ms),
                generate_series(first, last) as n"
    );
    execute(db, &counts).await;
}

#[testkit::test(OwnSchema, medium)]
async fn backlog_names_the_figure_that_has_changed_and_asks_for_workers_only_if_they_would_help(db: PgPool) {
    execute(&db, WORKERS).await;
    execute(&db, LATE_JOB).await;

    for ((arrivals, finished, run_ms), figure, cause, wants_workers) in [
        ((600, 75, 4_000), "600 (previously 60) jobs arrive", "More jobs are arriving", true),
        ((60, 10, 30_000), "takes 30 s (previously 4.0 s)", "have become slower", false),
        ((60, 15, 4_000), "1 (previously 4) run concurrently", "Fewer jobs are running", false),
        ((70, 62, 4_000), "70 (previously 60) jobs arrive", "clear the backlog", true),
    ] {
        count_backlog(&db, arrivals, finished, run_ms).await;

        let advice = advice(&db).await;
        assert!(advice.contains(figure) && advice.contains(cause), "{advice}");
        assert_eq!(advice.contains("add workers"), wants_workers, "{advice}");
        assert!(!advice.contains("growing by"), "the heading says so already: {advice}");
    }
    // Two calm minutes are too few to compare with.
    execute(&db, "delete from tailcar_type_throughput where start < now() - interval '123 min'").await;
    let advice = advice(&db).await;
    assert!(advice.contains("70 jobs arrive") && !advice.contains("add workers"), "{advice}");
}

#[testkit::test(OwnSchema)]
async fn backfill_of_a_slow_type_is_not_blamed_on_a_deploy(db: PgPool) {
    execute(&db, WORKERS).await;
    execute(&db, LATE_JOB).await;
    count_backlog(&db, 60, 10, 30_000).await;
    let backfill = "update tailcar_type_throughput set job_type = 'backfill' where longest_run_ms = 30000;
                    update tailcar_backlog set job_type = 'backfill' where measured_at > now() - interval '30 min'";
    execute(&db, backfill).await;

    let advice = advice(&db).await;
    assert!(advice.contains("Slow job types") && !advice.contains("deploy"), "{advice}");
}

#[testkit::test(OwnSchema)]
async fn backlog_says_that_a_worker_is_gone(db: PgPool) {
    execute(&db, WORKERS).await;
    execute(&db, LATE_JOB).await;
    count_backlog(&db, 70, 62, 4_000).await;
    let loss = "update tailcar_worker set started_at = now() - interval '1 day';
                update tailcar_worker set seen_at = now() - interval '12 min' where host = 'web-2'";
    execute(&db, loss).await;

    let advice = advice(&db).await;
    assert!(advice.contains("room for 1 (previously 2)") && advice.contains("stopped workers"), "{advice}");
}

#[testkit::test(OwnSchema)]
async fn ticks_that_pile_up_behind_a_limit_are_advised_to_keep_only_the_latest(db: PgPool) {
    execute(&db, WORKERS).await;
    for statement in [
        "insert into tailcar_limit (destination, concurrency, in_order, digest, held_until, applied_until)
         values ('mail', 1, false, '', 'infinity', 'infinity')",
        "select tailcar_enqueue_in_group('digest', 'mail', key => 'cron:' || n) from generate_series(1, 5) as n",
        "select tailcar_admit('mail')",
        "select tailcar_claim_new_jobs('mail', array(select job_id from job), '1 h')",
        "update outbox set enqueued_at = now() - interval '20 min'",
    ] {
        execute(&db, statement).await;
    }
    count_backlog(&db, 600, 15, 4_000).await;

    let advice = advice(&db).await;
    assert!(advice.contains("`latest`") && !advice.contains("raise the limit"), "{advice}");
}

#[testkit::test(OwnSchema)]
async fn worker_is_named_only_while_it_has_nearly_all_failures_even_if_others_finish_its_jobs(db: PgPool) {
    execute(&db, WORKERS).await;
    execute(&db, r#"insert into tailcar_throughput values (now(), '{"mail": 90}', '{"mail": 12}')"#).await;
    for (host, jobs, is_named) in [("web-2", 12, true), ("web-1", 8, false)] {
        let fail = format!(
            "select tailcar_enqueue_job('mail') from generate_series(1, {jobs});
             set local tailcar.ran_on = '{host} (process 7)';
             select tailcar_fail(job_id, claimed_by, 'transient', 'no route', '1 h')
               from tailcar_claim_new_jobs('mail', array(select job_id from job), '1 h');
             {SUCCEED}"
        );
        execute(&db, &fail).await;

        let problems = read(&db, "/v1/pipeline").await["problems"].to_string();
        assert_eq!(problems.contains("were on worker web-2 (process 7)"), is_named, "{problems}");
    }
}
