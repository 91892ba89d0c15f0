//! Selections of more jobs than one action or one list takes, and deleting and copying jobs.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

use sqlx::{ConnectOptions, PgPool};

use crate::{assert_says, tailcar};

async fn outbox_with(db: &PgPool, jobs: i32) -> String {
    let enqueue = "select count(tailcar_outbox.tailcar_enqueue_job('mail')) from generate_series(1, $1)";
    sqlx::query(enqueue).bind(jobs).execute(db).await.unwrap();
    db.connect_options().to_url_lossy().to_string()
}

async fn count(db: &PgPool, query: &'static str) -> i64 {
    sqlx::query_scalar(query).fetch_one(db).await.unwrap()
}

#[testkit::test(OwnSchema)]
async fn all_goes_on_after_the_first_thousand_and_only_if_asked(db: PgPool) {
    let url = outbox_with(&db, 2_100).await;
    let cancel = "cancel --destination mail --state queued --why unwanted --yes";
    let waiting = "select count(*) from tailcar_outbox.jobs where finished_at is null";

    assert_says(tailcar(&url, cancel), 0, "add --all for the rest");
    assert_eq!(count(&db, waiting).await, 1_100);
    assert_says(tailcar(&url, &format!("{cancel} --all --dry-run")), 0, "counts only the first 1000 jobs");
    assert_says(tailcar(&url, &format!("{cancel} --all")), 0, "1100 cancelled so far");
    assert_eq!(count(&db, waiting).await, 0);
}

#[testkit::test(OwnSchema)]
async fn interrupted_redrive_is_finished_by_the_same_command_and_takes_no_job_twice(db: PgPool) {
    let url = outbox_with(&db, 1_200).await;
    let die = "select count(tailcar_outbox.tailcar_record_death(outbox, 'BOUNCED', null)) from tailcar_outbox.outbox";
    sqlx::query(die).execute(&db).await.unwrap();
    let redrive = "redrive --destination mail --all --why fixed --yes";
    let redriven_once = "select count(*) from tailcar_outbox.tailcar_job_detail where redrive_generation = 1";

    // At this rate it waits for ten seconds after the first fifty.
    let mut command = Command::new(env!("CARGO_BIN_EXE_tailcar"));
    command.args(redrive.split(' ')).args(["--rate", "5"]).env("DATABASE_URL", &url);
    let mut first = command.stderr(Stdio::piped()).spawn().unwrap();
    let progress = BufReader::new(first.stderr.take().unwrap())
        .lines()
        .map(Result::unwrap)
        .find(|line| line.contains("so far"));
    first.kill().unwrap();
    first.wait().unwrap();
    assert_eq!((progress.as_deref(), count(&db, redriven_once).await), (Some("50 redriven so far"), 50));

    assert_says(tailcar(&url, redrive), 0, "redriven");
    assert_eq!(count(&db, redriven_once).await, 1_200);
}

#[testkit::test(OwnSchema)]
async fn search_says_how_far_back_it_has_looked_and_all_goes_on_to_the_end(db: PgPool) {
    let url = outbox_with(&db, 1_100).await;
    testkit::jobs::succeed_where(&db, "true").await;
    let history = "update tailcar_outbox.job_success set last_error = 'for ada', finished_at = '2026-03-02Z'::timestamptz - n * interval '1 s'
                     from (select job_id as id, row_number() over () as n from tailcar_outbox.jobs) as numbered where job_id = id";
    sqlx::query(history).execute(&db).await.unwrap();
    let listed = |arguments| tailcar(&url, arguments).1.matches("\"job_id\"").count();

    assert_says(
        tailcar(&url, "jobs --contains ada --table"),
        0,
        "use --before 2026-03-01T23:59:09.000001Z or --all",
    );
    assert_eq!(listed("jobs --contains ada --before 2026-03-01T23:42:00Z"), 20);
    assert_eq!(listed("jobs --contains ada --all"), 1_100);
}

#[testkit::test(OwnSchema)]
async fn owner_copies_and_deletes_without_a_setting(db: PgPool) {
    let url = outbox_with(&db, 0).await;
    let dead = "select tailcar_outbox.tailcar_enqueue_job('mail', key => e'order:1\\033[2J');
                select count(tailcar_outbox.tailcar_record_death(outbox, 'BOUNCED', null)) from tailcar_outbox.outbox";
    sqlx::raw_sql(dead).execute(&db).await.unwrap();
    let run = |arguments: &str| tailcar(&url, &arguments.replace("KEY", "order:1\u{1b}[2J"));

    assert_says(run("delete KEY --why erasure"), 2, "add --yes");
    assert_says(run("copy KEY --payload {to:1} --why typo --yes"), 2, "not valid JSON");
    assert_says(
        run(r#"copy KEY --payload {"to":"ada"} --why typo --yes --table"#),
        0,
        "with the key order:1 [2J:copy-2.",
    );
    assert_says(run("delete KEY:copy-2 --why erasure --yes --table"), 1, "not finished");
    assert_says(
        run("delete KEY KEY:copy-2 --why erasure --yes"),
        1,
        "Artifacts, logs and the audit log are kept",
    );

    assert_eq!(count(&db, "select count(*) from tailcar_outbox.job").await, 1);
    assert_eq!(count(&db, "select count(*) from tailcar_outbox.job where payload ->> 'to' = 'ada'").await, 1);
    assert_says(run("audit --table"), 0, "1 deleted");
}

#[testkit::test(Empty)]
async fn operator_who_is_not_the_owner_needs_the_setting(db: PgPool) {
    // The roles are named after the database, so a copy of a template has none.
    tailcar::migrate(&db).await.unwrap();
    let url = outbox_with(&db, 0).await;
    let dead = "select tailcar_outbox.tailcar_enqueue_job('mail', key => 'order:1');
                set local search_path = tailcar_outbox;
                select count(tailcar_outbox.tailcar_record_death(outbox, 'BOUNCED', null)) from tailcar_outbox.outbox";
    sqlx::raw_sql(dead).execute(&db).await.unwrap();
    let role: String =
        sqlx::query_scalar("select tailcar_outbox.tailcar_role('operator')").fetch_one(&db).await.unwrap();
    let url = format!("{url}&options=-c%20role%3D{role}");

    for action in ["copy", "delete"] {
        let arguments = format!("{action} order:1 --why asked --yes");
        assert_says(tailcar(&url, &arguments), 2, "Log in as the outbox's owner");
        let mut command = Command::new(env!("CARGO_BIN_EXE_tailcar"));
        command
            .args(arguments.split(' '))
            .env("DATABASE_URL", &url)
            .env("TAILCAR_DELETE_AND_COPY", "enabled");
        let output = command.output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    assert_eq!(count(&db, "select count(*) from tailcar_outbox.job where job_key <> 'order:1'").await, 1);
    assert_eq!(count(&db, "select count(*) from tailcar_outbox.job").await, 1);
}

#[testkit::test(OwnSchema)]
async fn audit_log_says_when_it_shows_only_the_newest_actions(db: PgPool) {
    let url = outbox_with(&db, 0).await;
    let insert = "insert into tailcar_outbox.operator_action (action, who, why, selection, dry_run, result)
                  select 'DELETE', 'ada', 'old', '{}', false, '{}' from generate_series(1, 60)";

    for is_cut in [false, true] {
        sqlx::query(insert).execute(&db).await.unwrap();
        assert_eq!(tailcar(&url, "audit --table").1.contains("Only the newest 100"), is_cut);
    }
}

#[testkit::test(OwnSchema)]
async fn audit_log_s_json_says_so_too(db: PgPool) {
    let url = outbox_with(&db, 0).await;
    let insert = "insert into tailcar_outbox.operator_action (action, who, why, selection, dry_run, result)
                  select 'DELETE', 'ada', 'old', '{}', false, '{}' from generate_series(1, 60)";

    for marked in [r#""list_is_capped": false"#, r#""list_is_capped": true"#] {
        sqlx::query(insert).execute(&db).await.unwrap();
        let (_, said) = tailcar(&url, "audit");
        assert_eq!(said.matches(marked).count(), said.matches("action_id").count());
    }
}

#[testkit::test(OwnSchema)]
async fn all_reaches_every_finished_job_whatever_fills_its_first_list(db: PgPool) {
    let url = outbox_with(&db, 0).await;
    let enqueue = "select count(tailcar_outbox.tailcar_enqueue_job('mail', key => 'ada:' || n)) from generate_series(1, 1100) n;
                   select tailcar_outbox.tailcar_enqueue_job('mail', '{\"to\": \"ada:\"}', key => 'old')";
    sqlx::raw_sql(enqueue).execute(&db).await.unwrap();
    testkit::jobs::succeed_where(&db, "job_id in (select job_id from job where job_key = 'old')").await;
    let die = "select count(tailcar_record_death(outbox, 'NO', null)) from outbox;
               update job_death set finished_at = now() - substr(job_key, 5)::int * interval '1 s'
                 from job where job.job_id = job_death.job_id";

    // The jobs are unfinished, dead, and dead since one instant. A list cannot go on among the first and the last, but a
    // search for a text can.
    for (change, listed, words) in [
        ("update job_success set finished_at = '2026-03-01Z'", 1_001, "not all unfinished jobs"),
        (die, 1_101, "ada:1100"),
        ("update job_death set finished_at = now()", 1_001, "There are more: narrow the search."),
    ] {
        sqlx::raw_sql(change).execute(&db).await.unwrap();
        for (search, listed, words) in
            [("--contains ada:", 1_101, "ada:1100"), ("--type mail", listed, words)]
        {
            let (_, said) = tailcar(&url, &format!("jobs {search} --all --table"));

            let jobs = said.lines().filter(|line| line.contains(" mail ")).count();
            assert!(jobs >= listed && said.contains(" old "), "{change}, {search}: {jobs} jobs");
            assert!(said.contains(words) && !said.contains("--limit"), "{change}, {search}");
        }
    }
}

#[testkit::test(OwnSchema)]
async fn backlog_that_nobody_measures_any_more_is_given_with_its_age_and_without_a_trend(db: PgPool) {
    let url = outbox_with(&db, 2_000).await;
    let measure = "insert into tailcar_outbox.tailcar_backlog (destination, jobs, measured_at)
                   values ('mail', 2000000, now()), ('mail', 1999000, now() - interval '1 min')";
    sqlx::query(measure).execute(&db).await.unwrap();
    assert_says(tailcar(&url, "status --table"), 0, "mail had 2000000+ unfinished jobs");
    assert_says(tailcar(&url, "status --table"), 0, "+1000 per minute");

    testkit::elapse(&db, Duration::from_mins(10)).await;

    let (_, said) = tailcar(&url, "status --table");
    assert!(said.contains("That was 10 min ago, and no worker") && !said.contains("per minute"), "{said}");
}

#[testkit::test(OwnSchema)]
async fn copy_and_deletion_say_why_they_do_less_than_was_asked(db: PgPool) {
    let url = outbox_with(&db, 0).await;
    let paused = "select tailcar_outbox.tailcar_enqueue_job('mail', key => 'order:1');
                set local search_path = tailcar_outbox;
                  insert into tailcar_outbox.lane (destination, pause_count, paused_until) values ('mail', 1, now() + '1 hour')";
    sqlx::raw_sql(paused).execute(&db).await.unwrap();
    let deep = format!("{}1{}", r#"{"a":"#.repeat(20_000), "}".repeat(20_000));
    let copy = |payload: &str| format!("copy order:1 --payload {payload}");

    let cases = [
        (copy(r#"{"a":"\u0000"}"#), "PostgreSQL cannot store the payload"),
        (copy(r#"{"a":1e999999}"#), "PostgreSQL cannot store the payload"),
        (copy(&deep), "PostgreSQL cannot store the payload"),
        (copy("[]"), "request: payload is missing or not an object"),
        (copy("{}"), "mail is paused"),
        (format!("delete {}", "0".repeat(64)), "already been removed"),
    ];

    let said =
        cases.map(|(arguments, words)| (tailcar(&url, &format!("{arguments} --why test --yes")).1, words));
    let silent: Vec<_> = said.iter().filter(|(said, words)| !said.contains(words)).collect();
    assert!(silent.is_empty(), "{silent:#?}");
}

#[testkit::test(OwnSchema)]
async fn action_runs_without_jit_although_the_login_has_it(db: PgPool) {
    let url = outbox_with(&db, 1).await;
    let record = "alter table tailcar_outbox.operator_action add jit text default current_setting('jit')";
    sqlx::query(record).execute(&db).await.unwrap();

    let cancel = "cancel --destination mail --state queued --why unwanted --yes";
    assert_says(tailcar(&format!("{url}&options[jit]=on"), cancel), 0, "cancelled");

    let without = "select count(*) from tailcar_outbox.operator_action where not dry_run and jit = 'off'";
    assert_eq!(count(&db, without).await, 1);
}
