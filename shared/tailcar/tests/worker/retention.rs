//! How long workers keep finished jobs when they state different retentions, or none.

use tailcar::database::holds::Holds;
use tailcar::database::{Declarations, job_types};

use super::fixtures::*;

const DAY: Duration = Duration::from_hours(24);
const IN_FORCE: &str = "select extract(day from justify_hours(retention)) from tailcar_retention";

/// Starts a worker on a job of 40 days and one of 400, and returns how many its janitor has kept.
async fn kept_by(db: &PgPool, worker: Worker) -> String {
    let history = "delete from job;
                   select tailcar_enqueue_job('call', key => days) from unnest(array['40 days', '400 days']) as days;
                   with ended as (delete from outbox returning (tailcar_success_of(outbox, null)).*) insert into job_success table ended;
                   update job_success set finished_at = now() - job_key::interval from job where job.job_id = job_success.job_id";
    execute(db, history).await;
    let worker = Running::spawn(worker);
    until_true(db, "select count(*) < 2 from job").await;
    worker.stop().await;
    text(db, "select count(*) from job").await
}

#[testkit::test(OwnSchema, medium)]
async fn worker_that_states_no_retention_or_a_shorter_one_keeps_the_history_of_others(db: PgPool) {
    let worker = || Service::quick().worker(&db);
    assert_eq!(kept_by(&db, worker()).await, "0", "the first retention is 35 days");
    assert_eq!(kept_by(&db, worker().retention(365 * DAY)).await, "1");

    // The worker that has stated it is gone.
    assert_eq!(kept_by(&db, worker()).await, "1");
    assert_eq!(kept_by(&db, worker().retention(DAY)).await, "1");
}

#[testkit::test(OwnSchema)]
async fn shorter_retention_applies_an_hour_after_the_last_worker_with_a_longer_one(db: PgPool) {
    let [long, short] = [365, 7].map(|days| {
        let declarations = Declarations::of_job_types(vec![job_types::Declaration::new(&Call::TYPE, vec![])]);
        Holds::of_worker(declarations, &["calls"], PATIENCE, days * DAY)
    });
    let after = async |time: &str, contact: &str| {
        let pass = format!(
            "update tailcar_retention set shorter_since = shorter_since - interval '{time}';
             update tailcar_host set applied_at = applied_at - interval '{time}', contact_since = now() - interval '{contact}'"
        );
        execute(&db, &pass).await;
        short.renew(&db).await.unwrap();
        text(&db, IN_FORCE).await
    };
    long.renew(&db).await.unwrap();
    assert_eq!([after("1 day", "1 day").await, after("1 day", "1 day").await], ["365", "365"]);

    long.end(&db).await.unwrap();
    assert_eq!([after("2 min", "1 day").await, after("50 min", "1 day").await], ["365", "365"]);
    assert_eq!(after("11 min", "0").await, "365", "after an outage, the other may be about to come back");

    assert_eq!(after("5 min", "5 min").await, "7");
    assert!(get(&tailcar::api::direct(db.clone()), "/pipeline/actions").await.contains("from 365 to 7 days"));
}

mod needs_session {
    use super::*;

    #[testkit::test(Empty, medium)]
    async fn upgrade_stores_the_longest_retention_that_workers_have_used(db: PgPool) {
        testkit::releases::restore_schema(&db, "57924a00-bank").await;
        let fleets = "insert into tailcar_outbox.tailcar_retention (retention) values ('35 days');
                      insert into tailcar_outbox.tailcar_worker_destination values ('mail', '365 days', now())";
        execute(&db, fleets).await;

        tailcar::migrate(&db).await.unwrap();

        assert_eq!(text(&db, "select retention from tailcar_outbox.tailcar_retention").await, "365 days");
    }
}
