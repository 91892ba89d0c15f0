//! A test's database, and how it is made ready for the next test.
//!
//! A test need not say whether it changes more than rows. The catalogs are compared with what they were when
//! the test began, and a database in which they differ is replaced.

use std::time::Duration;

use sqlx::postgres::PgPoolOptions;
use sqlx::{ConnectOptions, PgConnection, PgPool};
use uuid::Uuid;

use super::{Layout, execute, server};

/// TRUNCATE takes away the pages that the migrator has given the outbox, and plans depend on them.
const PAD_OUTBOX: &str = concat!(
    "do $$ begin if to_regclass('outbox') is not null then\n",
    include_str!("../../../tailcar/src/database/script/padding.sql"),
    "end if; end $$"
);

pub struct Database {
    pub(super) layout: Layout,
    name: String,
    /// The result of `fingerprint.sql` before the test began.
    fingerprint: String,
}

impl Database {
    pub async fn create(layout: Layout) -> (Self, PgPool) {
        let (name, template) = (new_name(), layout.template().await);
        let mut admin = server().connect().await.unwrap();
        execute(&mut admin, format!("create database {name} template {template}")).await;
        if layout != Layout::Empty {
            execute(&mut admin, format!("alter database {name} set search_path = public, tailcar_outbox"))
                .await;
        }
        let db = pool(&name);
        let fingerprint = fingerprint(&mut db.acquire().await.unwrap()).await.unwrap();
        (Self { layout, name, fingerprint }, db)
    }

    /// Empties this database, or replaces it if that would not undo all that its test has done.
    ///
    /// It gets a new name either way, so that no thread or process of that test can connect again.
    pub async fn reset(self) -> (Self, PgPool) {
        let Self { layout, name: old_name, fingerprint: before } = self;
        let (name, mut admin) = (new_name(), server().connect().await.unwrap());
        disconnect_all(&mut admin, &old_name).await;
        let rename = format!(
            "alter database {old_name} rename to {name}; alter database {name} allow_connections true"
        );
        execute(&mut admin, rename).await;
        let db = pool(&name);
        if let Some(fingerprint) = empty_if_unchanged(&db, &before).await {
            return (Self { layout, name, fingerprint }, db);
        }
        db.close().await;
        execute(&mut admin, format!("drop database {name} with (force)")).await;
        Self::create(layout).await
    }
}

fn new_name() -> String {
    format!("test_{:016x}", Uuid::new_v4().as_u64_pair().1)
}

fn pool(name: &str) -> PgPool {
    PgPoolOptions::new()
        .max_connections(5)
        .idle_timeout(Duration::from_secs(1))
        .connect_lazy_with(server().database(name))
}

async fn disconnect_all(admin: &mut PgConnection, name: &str) {
    execute(admin, format!("alter database {name} allow_connections false")).await;
    let terminate = "select pg_terminate_backend(pid) from pg_stat_activity where datname = $1";
    while !sqlx::query(terminate).bind(name).fetch_all(&mut *admin).await.unwrap().is_empty() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Returns the new fingerprint, since emptying a table changes its row in the catalog.
async fn empty_if_unchanged(db: &PgPool, before: &str) -> Option<String> {
    let mut connection = db.acquire().await.unwrap();
    // If the query fails, the test has changed something too, such as the database's statement timeout.
    fingerprint(&mut connection).await.ok().filter(|now| now == before)?;
    sqlx::raw_sql(include_str!("empty.sql")).execute(&mut *connection).await.unwrap();
    sqlx::raw_sql(PAD_OUTBOX).execute(&mut *connection).await.unwrap();
    Some(fingerprint(&mut connection).await.unwrap())
}

async fn fingerprint(connection: &mut PgConnection) -> sqlx::Result<String> {
    sqlx::query_scalar(include_str!("fingerprint.sql")).fetch_one(connection).await
}
