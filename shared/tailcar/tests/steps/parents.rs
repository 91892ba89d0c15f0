//! A parent runs once, after all its parts have ended, however they have ended.

use super::fixtures::*;

/// A part that ends as its payload says.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(tag = "ending")]
pub enum Chunk {
    Succeeds,
    Dies,
    Snoozes,
    AddsAnother,
}

impl Payload for Chunk {
    const TYPE: JobType = job_type("chunk").destination("chunks");
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Summary {}

impl Payload for Summary {
    const TYPE: JobType = job_type("summary");
}

impl Returns for Summary {
    type Output = String;
}

pub async fn chunk(tx: &mut PgConnection, job: Job<Chunk>) -> Result<(), Failure> {
    match job.payload {
        Chunk::Dies if job.redrive_generation() == 0 => {
            return Err(Failure::permanent("BAD_ROW", "a bad row"));
        }
        Chunk::Snoozes => return Err(Failure::later(Some(10 * MINUTE), "not yet")),
        Chunk::AddsAnother => {
            drop(tailcar::add_parts(tx, job.parent_id().unwrap(), [Chunk::Succeeds]).await?);
        }
        Chunk::Succeeds | Chunk::Dies => {}
    }
    Ok(insert_page(tx, job.id(), 0).await?)
}

/// Writes one row, and returns its parts' counts with the number of rows that its parts had written by then.
pub async fn summarise(tx: &mut PgConnection, job: Job<Summary>) -> Result<String, Failure> {
    let rows = sqlx::query_scalar(
        "select count(*) from public.page join tailcar_outbox.job using (job_id) where parent_id = $1",
    );
    let rows: i64 = rows.bind(job.id().as_str()).fetch_one(&mut *tx).await?;
    insert_page(tx, job.id(), 0).await?;
    let tailcar::PartCounts { total, succeeded, dead, cancelled, .. } = job.parts();
    Ok(format!("{succeeded} of {total}, {dead} dead, {cancelled} cancelled, {rows} rows"))
}

fn pipeline() -> Pipeline {
    Pipeline::new().transaction(chunk).transaction(summarise).transaction(import_page)
}

async fn assert_ran_once(db: &PgPool, key: &str, expected: &str) {
    let status = Summary::wait_for(db, key, PATIENCE).await.unwrap().unwrap();
    assert_eq!(
        (status.result().unwrap().as_deref(), &*pages(db, &status.id).await),
        (Some(expected), "0"),
        "{status:?}"
    );
}

async fn until_counts(db: &PgPool, key: &str, succeeded_and_dead: (u64, u64)) -> tailcar::Status<Summary> {
    let read = async || Summary::status(db, key).await.unwrap().unwrap();
    until(async || {
        read().await.parts.is_some_and(|parts| (parts.succeeded, parts.dead) == succeeded_and_dead)
    })
    .await;
    read().await
}

async fn parents_run_once(db: &PgPool) {
    let (parent, dying) = (|key| Summary {}.key(key), Chunk::Dies.key("dying"));
    let inner = parent("inner").parts([Chunk::Succeeds, Chunk::AddsAnother]);
    let parents = [
        parent("empty").parts(Vec::<Chunk>::new()),
        parent("nested").parts([inner]).parts([Import { pages: 3 }]),
        parent("counting").parts([Chunk::Succeeds, Chunk::Dies]).count_dead_parts(),
        parent("held").parts([JobRequest::from(Chunk::Succeeds).size(70), dying.clone().size(30)]),
        parent("cut short").parts([Chunk::Succeeds, Chunk::Snoozes]),
    ];
    tailcar::enqueue_all(&mut db.acquire().await.unwrap(), parents).await.unwrap();
    let (held, _) = (until_counts(db, "held", (1, 1)).await, until_counts(db, "cut short", (1, 0)).await);

    assert_ran_once(db, "empty", "0 of 0, 0 dead, 0 cancelled, 0 rows").await;
    assert_ran_once(db, "counting", "1 of 2, 1 dead, 0 cancelled, 1 rows").await;
    assert_ran_once(db, "nested", "2 of 2, 0 dead, 0 cancelled, 4 rows").await;
    assert_ran_once(db, "inner", "3 of 3, 0 dead, 0 cancelled, 3 rows").await;
    assert_eq!(
        (status(db, &held.id).await.state, held.progress),
        (JobState::Waiting, Some(Progress::new(70, 100)))
    );

    testkit::jobs::redrive(db, &dying.id()).await;
    assert_eq!(Summary::cancel_parts(&mut db.acquire().await.unwrap(), "cut short").await.unwrap(), Some(1));

    assert_ran_once(db, "held", "2 of 2, 0 dead, 0 cancelled, 2 rows").await;
    assert_ran_once(db, "cut short", "1 of 2, 0 dead, 1 cancelled, 1 rows").await;
}

/// A local run has the relay and the consumers of a stack, with queues in memory.
#[testkit::test(OwnSchema)]
async fn parent_runs_once_after_all_its_parts_have_ended_in_lambda(db: PgPool) {
    create_pages(&db).await;
    Box::pin(pipeline().run_until(&pool(&db, 8), parents_run_once(&db))).await.unwrap();
}

#[testkit::test(OwnSchema)]
async fn parent_runs_once_after_all_its_parts_have_ended_in_a_worker(db: PgPool) {
    create_pages(&db).await;
    Box::pin(Worker::new(pool(&db, 8), pipeline).run_until(parents_run_once(&db))).await.unwrap();
}
