//! Jobs that have died, for each reason that a worker can give.

use sqlx::PgConnection;
use tailcar::NewEvent;

use super::destinations::after_the_move;
use super::*;

const IS_DEAD: &str = "status = 'DEAD'";

#[derive(Serialize, Deserialize)]
struct Next {
    number: u32,
}

impl Payload for Next {
    const TYPE: JobType = JobType::new("next");
}

/// Returns a worker whose handler writes a row of `effect`, and then makes the `mistake` that its job is to die of.
fn writing(db: &PgPool, mistake: &'static str) -> Worker {
    let write = async move |tx: &mut PgConnection, job: Job<Call>| -> Result<(), Failure> {
        sqlx::query("insert into effect values ($1)").bind(job.id().as_str()).execute(&mut *tx).await?;
        match mistake {
            "ATTEMPTS_EXHAUSTED" => Err(Failure::transient("503")),
            "NO_SUCH_CUSTOMER" => Err(Failure::permanent(mistake, "cus_17")),
            "BAD_EVENT" => Ok(tailcar::publish(tx, &NewEvent::default()).await.map(drop)?),
            "JOB_CONFLICT" => {
                Next { number: 1 }.key("next").enqueue(&mut *tx).await?;
                Ok(Next { number: 2 }.key("next").enqueue(tx).await.map(drop)?)
            }
            "TRANSACTION_ENDED" => Ok(sqlx::raw_sql("commit").execute(tx).await.map(drop)?),
            _ => Ok(()),
        }
    };
    Worker::new(pool(db, 4), move || Pipeline::new().transaction(write))
}

#[testkit::test(OwnSchema)]
async fn job_whose_handler_was_wrong_writes_its_rows_once_after_a_fix_and_a_redrive(db: PgPool) {
    execute(&db, "create table effect (job_id text)").await;
    for (reason, advice) in [
        ("ATTEMPTS_EXHAUSTED", "Fix the cause, then redrive"),
        ("NO_SUCH_CUSTOMER", "Fix the cause and redrive"),
        ("BAD_EVENT", "Correct the handler, then redrive"),
        ("JOB_CONFLICT", "Correct the handler, then redrive"),
        ("TRANSACTION_ENDED", "undo those writes"),
    ] {
        execute(&db, "delete from job; delete from effect").await;
        let worker = Running::spawn(writing(&db, reason));
        execute(&db, "select tailcar_enqueue_job('call', destination => 'calls', max_attempts => 1)").await;
        until_true(&db, &format!("select dead_reason = '{reason}' from jobs")).await;
        let problem = expect_problem(&db, &[advice]).await;

        let worker = deploy(worker, writing(&db, "none")).await;
        if problem.contains("undo those writes") {
            execute(&db, "delete from effect").await;
        }
        act(&db, "redrive", IS_DEAD).await;

        until_true(&db, ALL_DONE).await;
        expect_cure(&db, "dead_jobs", &problem).await;
        assert_eq!(text(&db, "select count(*) from effect").await, "1", "{reason}");
        worker.stop().await;
    }
}

#[testkit::test(OwnSchema)]
async fn job_that_has_waited_for_too_long_runs_after_a_redrive(db: PgPool) {
    let worker = Running::spawn(Service::quick().worker(&db));
    for (reason, advice) in [
        ("EXPIRED", "Redrive if the result is still wanted"),
        ("UNKNOWN_JOB_TYPE", "Deploy a release that can run it and redrive"),
        ("BAD_PAYLOAD", "Deploy a release that can read it and redrive"),
    ] {
        let died = format!(
            "select tailcar_enqueue_job('call', destination => 'calls');
             update outbox set max_age = '1 h', enqueued_at = now() - interval '2 h';
             select tailcar_record_death(outbox, '{reason}', null) from outbox"
        );
        execute(&db, &died).await;
        let problem = expect_problem(&db, &[advice]).await;

        act(&db, "redrive", IS_DEAD).await;

        until_true(&db, ALL_DONE).await;
        expect_cure(&db, "dead_jobs", &problem).await;
    }
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn dead_job_of_a_removed_destination_is_copied_and_not_redriven(db: PgPool) {
    let worker = failing(&db, || Failure::permanent("NO_SUCH_CUSTOMER", "cus_17"));
    add(&db, Call {}, 1).await;
    until_true(&db, &format!("select {IS_DEAD} from tailcar_job_detail")).await;
    assert_eq!(preview(&db, "redrive", IS_DEAD).await["notes"], Value::Null);
    let worker = deploy(worker, after_the_move(&db)).await;
    execute(&db, "update tailcar_limit set held_until = now() where destination = 'calls'").await;

    let problem =
        expect_problem(&db, &["a redriven job would not run", "copy each job and dismiss it"]).await;

    let of_cause = json(&db, "/v1/pipeline").await["causes"][0]["advice"].take();
    assert!(problem.contains(of_cause.as_str().unwrap()), "`tailcar dead` says {of_cause}");
    let warnings = preview(&db, "redrive", IS_DEAD).await["notes"].to_string();
    assert!(warnings.contains("No running pipeline declares calls"), "{warnings}");
    act(&db, "copy", IS_DEAD).await;
    act(&db, "dismiss", IS_DEAD).await;
    until_true(&db, &format!("{ALL_DONE} where destination = 'elsewhere'")).await;
    expect_cure(&db, "dead_jobs", &problem).await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn event_that_was_too_large_is_sent_after_its_queue_allows_more_and_a_redrive(db: PgPool) {
    use aws_sdk_sqs::types::QueueAttributeName::MaximumMessageSize;
    let sqs = tailcar::lambda::aws::sqs(&tailcar::lambda::aws::load().await);
    let create = sqs.create_queue().queue_name(format!("small-{}", uuid::Uuid::new_v4()));
    let url = create.attributes(MaximumMessageSize, "1024").send().await.unwrap().queue_url.unwrap();
    let worker = Running::spawn(
        Worker::new(pool(&db, 3), || Pipeline::new().event_queue("audit")).send_to("audit", &url),
    );
    worker.until_health("200").await;
    execute(&db, "select tailcar_publish('audit', repeat('x', 2000))").await;

    let problem = expect_problem(&db, &["its size limit, correct that and redrive"]).await;

    sqs.set_queue_attributes().queue_url(&url).attributes(MaximumMessageSize, "4096").send().await.unwrap();
    act(&db, "redrive", IS_DEAD).await;
    until_true(&db, "select status = 'PUBLISHED' from integration_event").await;
    expect_cure(&db, "dead_jobs", &problem).await;
    worker.stop().await;
}
