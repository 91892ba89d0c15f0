//! A service can cancel a parent while its parts add parts.

use std::sync::Arc;

use tokio::sync::Semaphore;

use super::fixtures::*;
use super::parents::Summary;

#[derive(Clone, Serialize, Deserialize)]
struct Page {
    depth: u8,
}

impl Payload for Page {
    const TYPE: JobType = job_type("page");
}

/// The service locks its own row first, as the manual says. A handler has added parts by then, and waits for that row.
async fn cancellation_gets_through(db: PgPool, host: Host) {
    execute(&db, "create table public.crawl as select 0 as pages").await;
    let parent = enqueue(&db, Summary {}.key("shop").parts([Page { depth: 0 }])).await;
    let mut service = db.begin().await.unwrap();
    sqlx::query("update public.crawl set pages = -1").execute(&mut *service).await.unwrap();
    let has_added = Arc::new(Semaphore::new(0));
    let adds = Arc::clone(&has_added);
    let visit = transaction(async move |tx: &mut PgConnection, job: Job<Page>| {
        let next = Page { depth: job.payload.depth + 1 };
        tailcar::add_parts(tx, job.parent_id().unwrap(), [next.clone(), next]).await?;
        if job.payload.depth == 2 {
            adds.add_permits(1);
            sqlx::query("update public.crawl set pages = pages + 1").execute(tx).await?;
        }
        Ok::<_, Failure>(())
    });

    let cancel = async {
        has_added.acquire().await.unwrap().forget();
        let cancelled = tailcar::cancel(&mut service, &parent).await.unwrap();
        service.commit().await.unwrap();
        assert_eq!(cancelled, tailcar::Cancellation::Cancelled { was: JobState::Waiting });
    };
    host.run(&db, visit, cancel).await;

    assert_eq!(
        text(&db, "select concat(pages, ' ', (select count(*) from outbox)) from public.crawl").await,
        "-1 0"
    );
    assert_eq!(text(&db, "select count(*) from job where payload ->> 'depth' = '3'").await, "0");
}

#[testkit::test(OwnSchema)]
async fn service_cancels_a_crawl_without_a_deadlock_and_no_part_writes_afterwards_in_lambda(db: PgPool) {
    Box::pin(cancellation_gets_through(db, Host::Lambda)).await;
}

#[testkit::test(OwnSchema)]
async fn service_cancels_a_crawl_without_a_deadlock_and_no_part_writes_afterwards_in_a_worker(db: PgPool) {
    Box::pin(cancellation_gets_through(db, Host::Worker)).await;
}
