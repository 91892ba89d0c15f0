//! `tailcar wait`, and the commands that show a parent or select its parts.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use sqlx::PgPool;

use crate::{assert_says, tailcar, url_after};

const PARENT: &str = "select tailcar_enqueue_parent('import', '{}', 'big', json_agg(json_build_object('job_type', 'row', 'key', 'row:' || n)))
                        from generate_series(1, 3) as n;
                      select tailcar_enqueue_job('row', key => 'single');";

/// Returns the statements that claim the job `key` and end it with the call `ending`.
fn end(key: &str, ending: &str) -> String {
    let job = format!("from outbox where job_id = (select job_id from job where job_key = '{key}')");
    format!(
        "select tailcar_claim_job(destination, job_id, redrive_generation, '1 hour', true) {job}; select {ending} {job};"
    )
}

fn commit(key: &str, output: &str) -> String {
    end(key, &format!("tailcar_complete_with(job_id, claimed_by, 1, '{output}')"))
}

fn die(key: &str) -> String {
    end(key, "tailcar_record_death(outbox, 'BAD_ROW', e'no \\u001b[2J country\\nTraceback')")
}

#[testkit::test(OwnSchema, medium)]
async fn parent_is_shown_with_its_progress_and_its_parts_are_selected_by_its_key(db: PgPool) {
    let step = r#"{"checkpoint": {"line": 1e30}, "done": 1, "total": 4}"#;
    let url = url_after(
        &db,
        &[
            PARENT,
            &commit("row:1", r#"{"result": "fine"}"#),
            &die("row:2"),
            &die("single"),
            &commit("row:3", step),
        ]
        .concat(),
    )
    .await;

    for (arguments, code, words) in [
        ("show big --table", 0, "It is waiting for its parts: 1 of 3 done, 1 dead (BAD_ROW)."),
        ("show big --table", 0, "3: 1 unfinished, 1 succeeded, 1 dead"),
        ("show row:1 --table", 0, "\"fine\""),
        ("show row:3 --table", 0, "1 of 4 (25%)"),
        ("show row:3 --table", 0, r#"{"line": 1000000000000000000000000000000}"#),
        ("show row:3 --table", 0, " (waiting)"),
        ("status --table", 1, "A dead part holds the import job"),
        ("jobs --state waiting", 0, r#""key": "big""#),
        ("jobs --parent big --state dead", 0, r#""key": "row:2""#),
        ("jobs --parent big --all", 0, r#""key": "row:1""#),
        ("jobs --parent single", 2, "No job with parts has the id or key"),
        ("run-now big --why late --yes --table", 1, "waits for parts"),
        ("cancel big --dry-run", 0, "also cancels its 2 parts"),
        ("redrive --parent nobody --why fixed --yes", 2, "no job has the id or key"),
        ("redrive --parent big --reason BAD_ROW --all --why fixed --yes --table", 0, "1 redriven"),
        ("cancel --parent big --dry-run", 0, "This releases the import job"),
        ("cancel --parent big --why enough --yes --table", 0, "2 cancelled"),
    ] {
        assert_says(tailcar(&url, arguments), code, words);
    }
    url_after(&db, "select tailcar_admit('import')").await;
    assert_says(tailcar(&url, "redrive row:2 single --why fixed --yes --table"), 1, "parent released");
}

#[testkit::test(OwnSchema)]
async fn wait_has_an_exit_code_for_each_way_to_end(db: PgPool) {
    let ended = [PARENT, &commit("row:1", "{}"), &die("row:2"), "select tailcar_cancel_job('row', 'single')"]
        .concat();
    let url = url_after(&db, &ended).await;

    for (arguments, code, words) in [
        ("wait row:1 --timeout 0", 0, "null\n"),
        ("wait row:2", 1, "The job is dead: BAD_ROW: no  [2J country\n"),
        ("wait single", 1, "cancelled"),
        ("wait big --timeout soon", 2, "30s, 5m or 2h"),
        ("wait big --timeout 1", 3, "the job is waiting, 1 of 3 (33%), dead parts: 1"),
        ("wait nobody", 4, "no job has the id or key"),
        (&format!("wait {}", "0".repeat(64)), 4, "no job has the id or key"),
    ] {
        assert_says(tailcar(&url, arguments), code, words);
    }
}

#[testkit::test(OwnSchema)]
async fn wait_outlasts_an_outage_and_prints_nothing_but_the_exact_result(db: PgPool) {
    let url = url_after(&db, "select tailcar_enqueue_job('row', key => 'slow')").await;
    let mut command = Command::new(env!("CARGO_BIN_EXE_tailcar"));
    let command = command.args(["wait", "slow", "--table", "--timeout", "2m"]).env("DATABASE_URL", &url);
    let mut waiting = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut log = BufReader::new(waiting.stderr.take().unwrap()).lines().map(Result::unwrap);
    // A session's last statement changes with each poll, so the third one shows that the first has been answered.
    let last_poll = "select max(query_start)::text from pg_stat_activity where datname = current_database() and query ~ 'pipeline::job[_]status'";
    let mut polls = std::collections::HashSet::<String>::new();
    while polls.len() < 3 {
        assert_eq!(waiting.try_wait().unwrap(), None);
        std::thread::sleep(std::time::Duration::from_millis(20));
        polls.extend(sqlx::query_scalar::<_, Option<String>>(last_poll).fetch_one(&db).await.unwrap());
    }

    url_after(&db, "alter function tailcar_job_status(text) rename to away").await;
    assert!(log.any(|line| line.contains("request failed")));
    let result = r#"{"rows": 123456789012345678901234567890}"#;
    url_after(
        &db,
        &(commit("slow", &format!(r#"{{"result": {result}}}"#))
            + "alter function away(text) rename to tailcar_job_status"),
    )
    .await;

    let output = waiting.wait_with_output().unwrap();
    assert_eq!(
        (output.status.code(), String::from_utf8(output.stdout).unwrap()),
        (Some(0), format!("{result}\n"))
    );
}
