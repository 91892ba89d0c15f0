//! The test kit sends signals, lets waits time out and runs undo jobs. A web service can use what it returns.

use tailcar::Signalled;

use super::hosts::{APPROVAL, PATIENT, fulfil, pipeline, refund};
use crate::steps::fixtures::*;

#[testkit::test(OwnSchema)]
async fn kit_stops_at_a_wait_and_goes_on_after_a_signal_or_the_timeout_also_with_crashes(db: PgPool) {
    create_pages(&db).await;
    testkit::declare(&db, &pipeline()).await;
    let kit = HandlerKit::beside(db.clone(), transaction(fulfil)).with(transaction(refund));
    for (approval, end, written) in [
        (Some(1), JobStatus::Succeeded, "1"),
        (None, JobStatus::Succeeded, "1"),
        (Some(0), JobStatus::Dead, "1 7"),
    ] {
        let job = kit.add(PATIENT).await;
        assert_eq!(kit.run_with_crashes(&job).await, JobStatus::Sleeping);

        match approval {
            Some(value) => assert_eq!(kit.signal(&job, APPROVAL, &value).await, Signalled::Sent),
            None => kit.time_out(&job).await,
        }

        assert_eq!((kit.run_with_crashes(&job).await, &*pages(&db, &job).await), (end, written));
        assert_eq!(kit.result::<Option<u32>>(&job).await, (end == JobStatus::Succeeded).then_some(approval));
    }
}

#[testkit::test(OwnSchema)]
async fn declared_result_that_the_handler_has_not_returned_is_an_error(db: PgPool) {
    let kit = HandlerKit::beside(db.clone(), external(async |_: Job<Import>| Ok::<_, Failure>(())));
    let job = kit.add(Import { pages: 1 }.key("a")).await;
    assert!(Import::status(&db, "a").await.unwrap().unwrap().result().unwrap().is_none());

    kit.run(&job).await;

    let error = Import::status(&db, "a").await.unwrap().unwrap().result().unwrap_err();
    assert!(format!("{error:?}").contains("has succeeded without a result"), "{error:?}");
}

#[testkit::test(OwnSchema)]
async fn id_binds_and_reads_in_sqlx_and_state_and_progress_can_be_shown(db: PgPool) {
    let job = enqueue(&db, PATIENT).await;

    let find = sqlx::query_scalar("select job_id from job where job_id = $1 and job_id = any($2)");
    let found: JobId = find.bind(&job).bind(vec![job.clone()]).fetch_one(&db).await.unwrap();

    assert_eq!(&*found, job.as_str());
    let shown = (JobState::Waiting, Progress::new(3, 10));
    assert_eq!(format!("{} {}", shown.0, shown.1), "waiting 3 of 10");
    assert_eq!(serde_json::json!(shown), serde_json::json!(["waiting", {"done": 3, "total": 10}]));
}
