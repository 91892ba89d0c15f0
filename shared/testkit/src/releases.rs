//! Databases as the releases have left them, from the dumps in `tests/e2e/compat/databases`.

use std::fs::File;
use std::io::read_to_string;

use flate2::read::GzDecoder;
use sqlx::{AssertSqlSafe, Connection, PgPool};

/// The market of the first release. Its outbox is in `public`.
pub const FIRST: &str = "ff18eb1-market";
/// A service of 0.1.5 with workers and groups.
pub const WITH_WORKERS: &str = "f768761-bank";
/// The latest release, with parents and steps.
pub const WITH_PARTS: &str = "d93f44a0-imports";

/// Returns the text of a dump, such as [`FIRST`].
pub fn dump(name: &str) -> String {
    let path = format!("{}/../../tests/e2e/compat/databases/{name}.sql.gz", env!("CARGO_MANIFEST_DIR"));
    read_to_string(GzDecoder::new(File::open(path).unwrap())).unwrap()
}

/// Restores a dump into an empty database, as the user of `db`, who then owns it all. Of the dump's roles it creates only
/// Tailcar's, since the server may be shared with other tests.
pub async fn restore(db: &PgPool, name: &str) {
    let mut dump = dump(name);
    let is_14 = sqlx::query_scalar("select current_setting('server_version_num')::integer < 150000");
    if is_14.fetch_one(db).await.unwrap() {
        // The release would not have used this option there.
        dump = dump.replace(" WITH (security_invoker='true')", "");
    }
    let (roles, contents) = dump.split_once("-- PostgreSQL database dump\n").unwrap();
    let roles = roles.lines().filter(|line| line.starts_with("CREATE ROLE tailcar_")).map(|create| {
        format!("do $$ begin {create} exception when duplicate_object or unique_violation then null; end $$;")
    });
    let contents = contents
        .lines()
        .filter(|line| !line.ends_with(" OWNER TO postgres;") && !line.ends_with(" TO service;"));
    // The dump changes the session's settings.
    let mut connection = db.acquire().await.unwrap().detach();
    for sql in roles.chain([contents.collect::<Vec<_>>().join("\n")]) {
        sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut connection).await.unwrap();
    }
    connection.close().await.unwrap();
}

/// Like [`restore`], but keeps no row besides the records of migrations.
pub async fn restore_schema(db: &PgPool, name: &str) {
    restore(db, name).await;
    let truncate = "do $$ begin
        execute (select 'truncate ' || string_agg(format('%I.%I', schemaname, tablename), ', ') from pg_tables
                  where schemaname in ('public', 'tailcar_outbox') and tablename <> '_sqlx_migrations' and tableowner = user);
    end $$";
    sqlx::raw_sql(truncate).execute(db).await.unwrap();
}
