//! A connection that is lent to `apply`, with the two settings that Tailcar's own statements depend on.

use sqlx::pool::PoolConnection;
use sqlx::postgres::PgRow;
use sqlx::{AssertSqlSafe, PgConnection, PgPool, Postgres, Row};

use crate::fault::FaultPoint;

pub(super) struct Session {
    pub connection: PoolConnection<Postgres>,
    /// As the pool gave them, which need not be the server's defaults.
    pub settings: Settings,
}

impl Session {
    pub(super) async fn acquire(db: &PgPool) -> sqlx::Result<Self> {
        let mut connection = db.acquire().await?;
        let show = sqlx::raw_sql(AssertSqlSafe(format!("-- session::acquire\n{}", Settings::SHOW)));
        let settings =
            Settings::read(&show.fetch_all(&mut *connection).fault_point("session::acquire").await?)?;
        Ok(Self { connection, settings })
    }
}

#[derive(PartialEq, Eq)]
pub(super) struct Settings {
    role: String,
    search_path: String,
}

impl Settings {
    pub(super) const SHOW: &str = "show role; show search_path;";

    /// From the rows of [`Self::SHOW`].
    pub(super) fn read(rows: &[PgRow]) -> sqlx::Result<Self> {
        let [role, search_path] = rows else { return Err(sqlx::Error::RowNotFound) };
        Ok(Self { role: role.try_get(0)?, search_path: search_path.try_get(0)? })
    }

    /// Sets them beyond the transaction, in case `apply` has left out `LOCAL`.
    pub(super) async fn restore(&self, tx: &mut PgConnection) -> sqlx::Result<()> {
        sqlx::query!(
            r#"
            -- session::restore
            select from pg_catalog.set_config('role', $1, false) as role,
                        pg_catalog.set_config('search_path', $2, false) as search_path
            "#,
            self.role,
            self.search_path,
        )
        .execute(tx)
        .fault_point("session::restore")
        .await
        .map(drop)
    }
}
