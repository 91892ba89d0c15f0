//! What a worker refuses to start with. Each error says what to do.

use std::future::{pending, ready};

use tailcar::Failed;

use super::fixtures::*;

async fn refusal(worker: Worker) -> String {
    let router = worker.router();
    let error = tokio::time::timeout(PATIENCE, worker.run_until(pending::<()>()))
        .await
        .unwrap()
        .unwrap_err()
        .to_string();
    assert!(get(&router, "/pipeline/health").await.starts_with("503 cannot start"));
    error
}

/// Its JSON is no object.
#[derive(Clone, Serialize, Deserialize)]
struct Bare(i64);

impl Payload for Bare {
    const TYPE: JobType = Call::TYPE;
}

#[testkit::test(OwnSchema)]
async fn settings_and_pipelines_that_cannot_work_are_refused_before_anything_is_taken(db: PgPool) {
    add(&db, Call {}, 1).await;
    let service = Service::quick();
    let with = |change: fn(Pipeline) -> Pipeline| {
        let calls = service.pipeline();
        Worker::new(pool(&db, 3), move || change(calls()))
    };
    let url = "http://127.0.0.1:1/0/calls";
    let unmade = |_| {
        Pipeline::new().handler_from(async |_| {
            let made = tailcar::external(|_: Job<Call>| ready(anyhow::Ok(())));
            Err(Failed::from("no token")).map(|()| made)
        })
    };
    for (worker, said) in [
        (Worker::new(pool(&db, 2), service.pipeline()), "raise max_connections"),
        (
            Worker::connect_with((*db.connect_options()).clone(), 0, service.pipeline()),
            "3 required connections",
        ),
        (service.worker(&db).concurrency("call", 1), r#"no destination "call", only calls"#),
        (service.worker(&db).concurrency("calls", 0), "must be between 1"),
        (service.worker(&db).destinations(["calls", "video"]), r#"no destination "video""#),
        (service.worker(&db).destinations([""; 0]), "choose from calls"),
        (
            with(|jobs| jobs.timeout("call", Duration::ZERO)),
            r#"the timeout for "call" must be greater than zero"#,
        ),
        (with(|jobs| jobs.timeout("calls", LEASE)), r#""calls" has a timeout but no handler"#),
        (service.worker(&db).lease(Duration::ZERO), "between one second"),
        (service.worker(&db).retention(Duration::ZERO), "at least one day"),
        (service.worker(&db).queue("calls", url), r#"add .leave_to_workers("calls")"#),
        (with(|jobs| jobs.leave_to_workers("calls")).queue("calls", "calls"), "not a queue URL"),
        (with(|jobs| jobs.leave_to_workers("calls").artifacts()).queue("calls", url), "set ARTIFACT_BUCKET"),
        (with(|jobs| jobs.leave_to_workers("video")), "no job type uses this destination"),
        (with(|_| Pipeline::new().event_queue("audit")), "only has events for audit: set the queue's URL"),
        (with(|jobs| jobs.event_queue("audit")).send_to("audit", "audit"), "not a queue URL"),
        (with(|jobs| jobs.event_queue("audit.fifo")).send_to("audit.fifo", url), "must end with .fifo"),
        (
            with(|jobs| jobs.leave_to_workers("calls").event_queue("audit"))
                .queue("calls", url)
                .send_to("audit", url),
            "which already sends to audit",
        ),
        (with(Pipeline::artifacts), "only a stack can store artifacts"),
        (with(|jobs| jobs.every("often", Call {})), "invalid schedule \"often\""),
        (with(|jobs| jobs.every("0 0 1 1 *", Bare(17))), "for job type call cannot enqueue its jobs"),
        (with(|_| panic!("on purpose")), "it panicked: on purpose"),
        (with(unmade), "failed to start the handler for call jobs: no token"),
    ] {
        let error = refusal(worker).await;
        assert!(error.contains(said), "{error}");
    }
    assert_eq!(
        text(&db, "select status || (select count(*) from tailcar_runner) from jobs").await,
        "PENDING0"
    );
}

#[testkit::test(OwnSchema)]
async fn schema_that_is_too_old_or_missing_is_refused(db: PgPool) {
    execute(&db, "delete from tailcar_outbox._sqlx_migrations where version = 31").await;
    assert!(refusal(Service::quick().worker(&db)).await.contains("requires migration 0031"));

    testkit::pools::empty(&db).await;
    assert!(refusal(Service::quick().worker(&db)).await.contains("run the migrator"));
}

mod needs_session {
    use super::*;

    #[testkit::test(OwnSchema, medium)]
    async fn user_without_permissions_is_told_the_steps_which_are_then_enough(db: PgPool) {
        let user = format!("service_{}", uuid::Uuid::new_v4().simple());
        let login = format!(
            r#"create role "{user} App"; create role {user} login password 'secret' in role "{user} App";
               alter role {user} set role "{user} App""#
        );
        execute(&db, &login).await;
        let service = Service::quick();
        let worker = || {
            let (pool, calls) = (pool(&db, 3), service.pipeline());
            pool.set_connect_options((*db.connect_options()).clone().username(&user).password("secret"));
            Worker::new(pool, || calls().every("* * * * * *", Call {})).lease(LEASE)
        };

        // The outbox was copied for the test without its roles.
        let error = refusal(worker()).await;
        assert!(error.contains("no roles to grant") && error.contains("`tailcar migrate`"), "{error}");
        tailcar::migrate(&db).await.unwrap();

        let error = refusal(worker()).await;
        execute(&db, error.split_once("run: ").expect(&error).1).await;

        let worker = Running::spawn(worker());
        let worked =
            "select exists (select from jobs where status = 'SUCCEEDED') and exists (table tailcar_job_type)";
        until_true(&db, worked).await;
        worker.stop().await;
    }

    #[testkit::test(OwnSchema)]
    async fn local_run_by_a_user_without_permissions_is_told_to_connect_as_the_owner(db: PgPool) {
        let user = format!("developer_{}", uuid::Uuid::new_v4().simple());
        execute(&db, &format!("create role {user} login password 'secret'")).await;
        let (stranger, pipeline) = (pool(&db, 3), || Service::quick().pipeline()());
        stranger.set_connect_options((*db.connect_options()).clone().username(&user).password("secret"));

        let error = pipeline().run_until(&stranger, ready(())).await.unwrap_err().to_string();

        assert!(error.contains("must connect as the user that installed the outbox"), "{error}");
        pipeline().run_until(&db, ready(())).await.unwrap();
    }
}
