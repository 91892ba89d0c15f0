//! Steps follow each other in the same process, as long as that is safe and holds up nobody else.

use tailcar::{Limit, prepare_and_apply};
use tokio::time::sleep;

use super::fixtures::*;

const ENDLESS: Import = Import { pages: u32::MAX };

fn taking(time: Duration) -> impl Handler {
    external(async move |job: Job<Import>| {
        sleep(if job.payload.pages == 1 { Duration::ZERO } else { time }).await;
        Ok::<_, Failure>(after_page(&job))
    })
}

#[testkit::test(OwnSchema)]
async fn one_invocation_takes_all_short_steps_of_its_jobs(db: PgPool) {
    let jobs = [enqueue(&db, Import { pages: 20 }).await, enqueue(&db, Import { pages: 5 }).await];

    let kept = Consumer::new(pool(&db, 2), taking(Duration::ZERO)).consume(&db, &jobs, MINUTE).await;

    assert_eq!((kept, &*text(&db, ALL_DONE).await), (0, "true"));
}

#[testkit::test(OwnSchema)]
async fn invocation_starts_no_step_that_it_cannot_finish_and_leaves_the_job_a_new_message(db: PgPool) {
    let jobs = [enqueue(&db, ENDLESS).await];
    let consumer = Consumer::new(pool(&db, 2), taking(Duration::from_millis(700)));

    let kept = consumer.consume(&db, &jobs, Duration::from_secs(3)).await;

    let left = "select concat_ws(' ', status, step > 0, sent_at is null, send_at is not null, last_error) from outbox";
    assert_eq!((kept, &*text(&db, left).await), (0, "PENDING t t t"));
}

#[testkit::test(OwnSchema, medium)]
async fn steps_do_not_keep_a_job_of_their_batch_waiting_until_the_invocation_ends(db: PgPool) {
    let jobs = [
        enqueue(&db, ENDLESS).await,
        enqueue(&db, Import { pages: 1 }).await,
        enqueue(&db, Import { pages: 1 }).await,
    ];
    // A job on its last attempt needs nearly a whole invocation, so the second of these two finds no time.
    execute(&db, &format!("update outbox set max_attempts = 1 where job_id <> '{}'", jobs[0])).await;
    let handler = external(async |job: Job<Import>| {
        sleep(Duration::from_millis(if job.payload.pages == 1 { 2_500 } else { 20 })).await;
        assert!(job.step() < 100, "the steps go on although another job waits");
        Ok::<_, Failure>(after_page(&job))
    });

    Consumer::new(pool(&db, 2), handler).consume(&db, &jobs, Duration::from_secs(20)).await;

    let left = "select string_agg(concat_ws(' ', status, last_error), ', ') from outbox";
    assert_eq!(text(&db, left).await, "PENDING, PENDING");
}

#[testkit::test(OwnSchema, medium)]
async fn worker_with_one_slot_follows_steps_for_a_while_and_then_lets_a_waiting_job_run(db: PgPool) {
    let (endless, short) = (enqueue(&db, ENDLESS).await, enqueue(&db, Import { pages: 1 }).await);
    let steps_before = Arc::new(AtomicU32::new(0));
    let (seen, pool_of_test) = (Arc::clone(&steps_before), db.clone());
    let other = endless.clone();
    let handler = external(async move |job: Job<Import>| {
        if job.payload.pages == 1 {
            seen.store(status(&pool_of_test, &other).await.steps, Ordering::SeqCst);
        }
        Ok::<_, Failure>(after_page(&job))
    });
    let worker = Worker::new(pool(&db, 4), || Pipeline::new().handler(handler));
    let running = Running::spawn(worker.concurrency(Import::TYPE.destination, 1));

    until_finished(&db, &short).await;

    let steps_before = steps_before.load(Ordering::SeqCst);
    assert!(steps_before > 1, "{steps_before}");
    until(async || status(&db, &endless).await.steps > steps_before).await;
    running.stop().await;
    assert_eq!(text(&db, "select concat_ws(' ', status, last_error) from outbox").await, "PENDING");
}

#[testkit::test(OwnSchema)]
async fn step_commits_after_its_handler_has_seen_the_shutdown_and_no_other_follows(db: PgPool) {
    create_pages(&db).await;
    let job = enqueue(&db, ENDLESS).await;
    let begun = Service::quick();
    let called = Arc::clone(&begun);
    let until_stopped = async move |job: Job<Import>| {
        called.call().await?;
        job.stop_signal().wait().await;
        Ok::<_, Failure>(())
    };
    let apply = async |tx: &mut PgConnection, job: Job<Import>, (): ()| import_page(tx, &job).await;

    Host::Worker.run(&db, prepare_and_apply(until_stopped, apply), begun.until_called(1)).await;

    let status = status(&db, &job).await;
    assert_eq!((status.state, status.steps, &*pages(&db, &job).await), (JobState::Queued, 1, "0"));
    assert_eq!(begun.calls(), 1);
}

#[testkit::test(OwnSchema)]
async fn job_keeps_its_place_in_an_ordered_group_through_all_its_steps(db: PgPool) {
    execute(&db, "create table public.page (job_id text, number bigint, written serial)").await;
    let pipeline =
        || Pipeline::new().transaction(import_page).limit(Import::TYPE.destination, Limit::in_order());
    let first = enqueue(&db, Import { pages: 3 }.group("a")).await;
    let second = enqueue(&db, Import { pages: 2 }.group("a")).await;

    Worker::new(pool(&db, 4), pipeline).run_until(until_finished(&db, &second)).await.unwrap();

    let order =
        format!("select string_agg((job_id = '{first}')::text, ' ' order by written) from public.page");
    assert_eq!(text(&db, &order).await, "true true true false false");
}
