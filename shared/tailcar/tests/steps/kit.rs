//! The test kit runs a whole job, with its steps and parts.

use chrono::{DateTime, Utc};
use testkit::at_tick;

use super::fixtures::*;
use super::parents::{Chunk, Summary, chunk, summarise};

#[testkit::test(OwnSchema)]
async fn kit_crashes_each_step_of_each_part_once_and_goes_on_after_a_redrive(db: PgPool) {
    create_pages(&db).await;
    let steps = Service::quick();
    let counted = Arc::clone(&steps);
    let import = transaction(async move |tx: &mut PgConnection, job: Job<Import>| {
        counted.call().await?;
        import_page(tx, &job).await
    });
    let kit = HandlerKit::beside(db.clone(), transaction(summarise)).with(transaction(chunk)).with(import);
    let (dying, inner) = (Chunk::Dies.key("dying"), Summary {}.key("inner").parts([Chunk::AddsAnother]));
    let job =
        kit.add(Summary {}.key("a").parts([dying.clone(), inner, Import { pages: 3 }.group("g")])).await;

    assert_eq!((kit.run_with_crashes(&job).await, steps.calls()), (JobStatus::Waiting, 6));
    assert_eq!(kit.result::<String>(&job).await, None);
    kit.redrive(&dying.id()).await;

    assert_eq!(kit.run(&job).await, JobStatus::Succeeded);
    assert_eq!(kit.result::<String>(&job).await.unwrap(), "3 of 3, 0 dead, 0 cancelled, 5 rows");
}

#[testkit::test(OwnSchema)]
async fn kit_returns_while_a_part_snoozes(db: PgPool) {
    let kit = HandlerKit::beside(db.clone(), transaction(summarise)).with(transaction(chunk));
    let job = kit.add(Summary {}.key("a").parts([Chunk::Snoozes])).await;

    assert_eq!(kit.run_with_crashes(&job).await, JobStatus::Waiting);
}

#[testkit::test(OwnSchema)]
async fn delivery_takes_one_step_and_delivering_all_takes_the_rest(db: PgPool) {
    create_pages(&db).await;
    let kit = HandlerKit::beside(db.clone(), transaction(import_page));
    let job = kit.add(Import { pages: 4 }).await;

    assert_eq!((kit.deliver(&job).await, &*pages(&db, &job).await), (JobStatus::Pending, "0"));
    assert_eq!((kit.deliver_all().await, &*pages(&db, &job).await), (0, "0 1 2 3"));
}

#[testkit::test(OwnSchema)]
async fn handler_gets_the_tick_and_the_group_that_the_test_has_chosen(db: PgPool) {
    let describe = async |job: Job<Summary>| Ok::<_, Failure>(format!("{:?} {:?}", job.tick(), job.group()));
    let kit = HandlerKit::beside(db, external(describe));
    let tick: DateTime<Utc> = "2030-01-31T03:00:00Z".parse().unwrap();
    let job = kit.add(at_tick(Summary {}, tick).group("acme")).await;

    kit.run(&job).await;

    assert_eq!(kit.result::<String>(&job).await.unwrap(), r#"Some(2030-01-31T03:00:00Z) Some("acme")"#);
}

/// The compiler has only the payload's declarations from which to infer the `Ok` type of these closures.
#[testkit::test(OwnSchema)]
async fn closure_that_never_returns_ok_needs_no_type_for_it(db: PgPool) {
    let failing = external(async |_: Job<Chunk>| Err(Failure::permanent("NO", "no")));
    let kit = HandlerKit::beside(db, failing)
        .with(transaction(async |_: &mut PgConnection, _: Job<Call>| Err(Failure::permanent("NO", "no"))));

    for job in [kit.add(Chunk::Succeeds).await, kit.add(Call {}).await] {
        kit.run(&job).await;
        kit.assert_dead(&job, "NO").await;
    }
}
