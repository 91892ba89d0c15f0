//! A handler that stops at a shutdown loses no attempt. The manual of 0.1.6 quotes `render`, which steps have since replaced.

use super::fixtures::*;

#[derive(Clone, Copy, Serialize, Deserialize)]
struct Export {
    id: i64,
    pages: i32,
}

impl Payload for Export {
    const TYPE: JobType = JobType::new("export");
}

async fn render(db: &PgPool, job: Job<Export>) -> anyhow::Result<()> {
    let (stop, Export { id, pages }) = (job.stop_signal(), job.payload);
    let read = sqlx::query_scalar("select pages_done from export where id = $1");
    let done: i32 = read.bind(id).fetch_one(db).await?;
    for page in done..pages {
        anyhow::ensure!(!stop.is_set(), "stopped before page {page}");
        render_page(db, &job, page).await?;
        let save = sqlx::query("update export set pages_done = $1 where id = $2");
        save.bind(page + 1).bind(id).execute(db).await?;
    }
    Ok(())
}

/// The second page lasts until its worker begins to shut down.
async fn render_page(db: &PgPool, job: &Job<Export>, page: i32) -> anyhow::Result<()> {
    sqlx::query("insert into page (number) values ($1)").bind(page).execute(db).await?;
    if page == 1 {
        job.stop_signal().wait().await;
    }
    Ok(())
}

#[testkit::test(OwnSchema, medium)]
async fn long_job_resumes_after_a_deploy_and_repeats_no_page(db: PgPool) {
    execute(&db, "create table export as select 1::bigint as id, 0 as pages_done").await;
    execute(&db, "create table page (number integer)").await;
    add(&db, Export { id: 1, pages: 3 }, 1).await;
    let worker = || {
        let own = pool(&db, 1);
        Worker::new(pool(&db, 3), || Pipeline::new().external(async move |job| render(&own, job).await))
    };

    worker().grace(2 * PATIENCE).run_until(until_true(&db, "select count(*) = 2 from page")).await.unwrap();
    assert_eq!(text(&db, "select pages_done from export").await, "2");
    worker().run_until(until_true(&db, ALL_DONE)).await.unwrap();

    assert_eq!(text(&db, "select array_agg(number order by number) from page").await, "{0,1,2}");
    assert_eq!(text(&db, "select attempt_count from jobs").await, "1");
}
