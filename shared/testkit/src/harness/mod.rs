//! Runs a test in a database that nothing else uses. `#[testkit::test(OwnSchema)]` expands to a call of [`run`].
//!
//! It differs from `#[sqlx::test]` in two ways, both for speed. It takes a boxed future, so it is compiled once and
//! not for each test. And it empties the database of an earlier test where it can, since creating a database costs
//! PostgreSQL more than most tests do.
//!
//! `layout` migrates a template for each layout. `database` copies the templates, and decides which copies can be
//! used again. The last copies are never dropped, so `DATABASE_URL` should name a temporary server.

mod database;
mod layout;

use std::pin::Pin;
use std::sync::Mutex;
use std::time::Duration;

use sqlx::postgres::PgConnectOptions;
use sqlx::{AssertSqlSafe, PgConnection, PgPool};

pub use self::database::Database;
pub use self::layout::Layout;

/// The databases of tests that have passed. That of a failed test is left as it is.
static USED: Mutex<Vec<Database>> = Mutex::new(Vec::new());

/// How long to wait for connections that a test has left to its tasks.
const CLOSE_TIME_MAX: Duration = Duration::from_secs(1);

pub fn run(layout: Layout, test: fn(PgPool) -> Pin<Box<dyn Future<Output = ()>>>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let database = runtime.block_on(async {
        let (database, db) = match take_used(layout) {
            Some(used) => used.reset().await,
            None => Database::create(layout).await,
        };
        test(db.clone()).await;
        let _ = tokio::time::timeout(CLOSE_TIME_MAX, db.close()).await;
        database
    });
    // This ends the test's tasks before another test can get their database.
    drop(runtime);
    USED.lock().unwrap().push(database);
}

fn take_used(layout: Layout) -> Option<Database> {
    let mut used = USED.lock().unwrap();
    let position = used.iter().position(|database| database.layout == layout)?;
    Some(used.remove(position))
}

/// The login of `DATABASE_URL`.
pub(crate) fn server() -> PgConnectOptions {
    let url = std::env::var("DATABASE_URL").expect("run it with `make test`, which starts a PostgreSQL");
    url.parse().unwrap()
}

/// The names in these statements consist of letters, digits and `_`, so they need no quotes.
async fn execute(connection: &mut PgConnection, statement: String) {
    sqlx::raw_sql(AssertSqlSafe(statement)).execute(connection).await.unwrap();
}
