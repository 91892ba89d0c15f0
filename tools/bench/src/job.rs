//! The job that every queue gets. Its handler does nothing, or writes one row.

use std::sync::atomic::{AtomicUsize, Ordering};

use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use tokio::sync::Semaphore;

/// The primary key refuses a job that is applied twice.
pub const CREATE_EFFECTS: &str = "create table if not exists effect (item_id text primary key)";
pub const COUNT_EFFECTS: &str = "select count(*) from effect";

/// One permit for each job whose handler has run.
pub static DONE: Semaphore = Semaphore::const_new(0);
static CREATED: AtomicUsize = AtomicUsize::new(0);

#[derive(Clone, Debug, Serialize, Deserialize, awa::JobArgs, riverqueue::JobArgs)]
#[river(kind = "small", unique(by_args))]
pub struct Small {
    #[river(unique)]
    pub item_id: String,
    revision: String,
    data: String,
}

impl Small {
    /// No two are alike.
    pub fn new() -> Self {
        let item_id = format!("item {}", CREATED.fetch_add(1, Ordering::Relaxed));
        Self { item_id, revision: "1".to_owned(), data: "x".repeat(55) }
    }

    pub async fn write_row(&self, tx: &mut PgConnection) -> sqlx::Result<()> {
        sqlx::query("insert into effect (item_id) values ($1)").bind(&self.item_id).execute(tx).await?;
        Ok(())
    }
}

/// Waits until `jobs` more jobs are done.
pub async fn done(jobs: usize) {
    DONE.acquire_many(u32::try_from(jobs).unwrap()).await.unwrap().forget();
}
