//! What a test finds in its database, and the templates from which those databases are copied.

use std::hash::{DefaultHasher, Hash, Hasher};

use sqlx::migrate::Migrator;
use sqlx::{ConnectOptions, Connection, PgPool};
use tailcar::database::migrate::{install, migrate_own, migration_sql};
use tokio::sync::OnceCell;

use super::{execute, server};

static MARKET: Migrator = sqlx::migrate!("../intraday/migrations");

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Layout {
    /// The database has no outbox. This is for tests of installing one.
    Empty,
    /// The outbox is in `tailcar_outbox`, as users have it. That schema is on the search path, for the test's own SQL.
    OwnSchema,
    /// The database also has the market's tables, in `public`.
    Market,
}

impl Layout {
    /// The name of a database with this layout. The first test that asks creates it.
    pub(super) async fn template(self) -> &'static str {
        static OWN_SCHEMA: OnceCell<String> = OnceCell::const_new();
        static WITH_MARKET: OnceCell<String> = OnceCell::const_new();
        match self {
            Self::Empty => "template0",
            Self::OwnSchema => OWN_SCHEMA.get_or_init(|| self.ensure_template()).await,
            Self::Market => WITH_MARKET.get_or_init(|| self.ensure_template()).await,
        }
    }

    async fn ensure_template(self) -> String {
        let name = self.template_name();
        // Other test binaries may share the server. The lock is a transaction's, which also works through a pooler.
        let mut holder = server().connect().await.unwrap();
        let mut lock = holder.begin().await.unwrap();
        execute(&mut lock, format!("select pg_advisory_xact_lock(hashtext('{name}'))")).await;
        let complete =
            sqlx::query("select from pg_database where datname = $1 and datistemplate").bind(&name);
        if complete.fetch_all(&mut *lock).await.unwrap().is_empty() {
            Box::pin(self.create_template(&name)).await;
        }
        lock.commit().await.unwrap();
        name
    }

    /// The name depends on the migrations, so that a server which outlives an edit has no outdated template.
    fn template_name(self) -> String {
        let mut hasher = DefaultHasher::new();
        (self, migration_sql()).hash(&mut hasher);
        MARKET.iter().for_each(|migration| migration.checksum.hash(&mut hasher));
        format!("template_{:x}", hasher.finish())
    }

    async fn create_template(self, name: &str) {
        let mut admin = server().connect().await.unwrap();
        execute(&mut admin, format!("drop database if exists {name} with (force)")).await;
        execute(&mut admin, format!("create database {name} template template0")).await;
        let db = PgPool::connect_lazy_with(server().database(name));
        install(&db).await.unwrap();
        if self == Self::Market {
            migrate_own(&db, &MARKET).await.unwrap();
        }
        db.close().await;
        // PostgreSQL cannot copy a database while somebody is connected to it.
        execute(&mut admin, format!("alter database {name} is_template true allow_connections false")).await;
    }
}
