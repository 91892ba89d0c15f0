//! A worker with the manual's handler for the driver that its argument names. The test appends their modules.

use std::env::var;
use std::future::pending;
use std::time::Duration;

use diesel::r2d2::{ConnectionManager, Pool};
use tailcar::{Job, JobType, Payload, Pipeline, Worker};

#[derive(serde::Serialize, serde::Deserialize)]
pub struct Bonus {
    user_id: i64,
}

impl Payload for Bonus {
    const TYPE: JobType = JobType::new("bonus");
}

async fn bonus(job: Job<Bonus>) -> anyhow::Result<()> {
    let url = var("HANDLER_URL")?;
    let driver = std::env::args().nth(1).unwrap_or_default();
    match driver.as_str() {
        "sqlx" => bonus_sqlx::bonus(&sqlx::PgPool::connect(&url).await?, &job).await?,
        "tokio-postgres" => {
            let (mut db, connection) = tokio_postgres::connect(&url, tokio_postgres::NoTls).await?;
            tokio::spawn(connection);
            bonus_tokio_postgres::bonus(&mut db, &job).await?;
        }
        "sea-orm" => bonus_sea_orm::bonus(&sea_orm::Database::connect(&url).await?, &job).await?,
        "diesel" => {
            let db = Pool::builder().max_size(1).build(ConnectionManager::new(url))?;
            bonus_diesel::bonus(&db, &job).await?;
        }
        other => anyhow::bail!("{other} is no driver"),
    }
    // Until it is killed.
    pending().await
}

#[tokio::main]
async fn main() -> Result<(), tailcar::Failed> {
    let db = tailcar::sqlx::PgPool::connect(&var("DATABASE_URL")?).await?;
    let worker = Worker::new(db, || Pipeline::new().external(bonus)).lease(Duration::from_secs(2));
    Ok(worker.run_until(pending::<()>()).await?)
}
