//! An outbox whose tables are beside the service's stays there, and its views let in whom the tables let in.

use sqlx::PgPool;
use tailcar::database::migrate::install_shared;
use tailcar::{migrate, migration_sql};
use testkit::number::whole;

use super::guest::{DEFAULT_GRANTS, OPEN_TO_ANON};
use crate::database::fixtures::{enqueue, execute, first_release, refusal, texts};
use testkit::server::Server;

#[testkit::test(Empty)]
async fn no_migrator_moves_an_outbox_or_makes_a_second_whatever_the_search_path(db: PgPool) {
    execute(&db, r#"create schema "My App""#).await;
    let mut old = db.acquire().await.unwrap().detach();
    sqlx::query(r#"set search_path = "My App""#).execute(&mut old).await.unwrap();
    sqlx::migrate!("../../migrations").run_to(2, &mut old).await.unwrap();
    assert!(enqueue(&db).await.unwrap_err().contains("`tailcar migrate`"));
    assert!(refusal(&db, &migration_sql()).await.contains("has an outbox in the schema My App"));

    migrate(&db).await.unwrap();
    // As after restoring a dump of that schema alone.
    execute(&db, "drop schema tailcar_outbox cascade").await;
    install_shared(&db).await.unwrap();
    enqueue(&db).await.unwrap();

    assert_eq!(
        texts(&db, "select schemaname::text from pg_tables where tablename = 'job'").await,
        ["My App"]
    );
    assert_eq!(whole(&db, r#"select count(*) from "My App".job"#).await, 1);
}

#[tokio::test]
async fn new_installation_gives_default_grants_nothing() {
    let server = Server::start().await;
    execute(&server.owner, DEFAULT_GRANTS).await;
    execute(&server.owner, "create table profile ()").await;

    let migrated = install_shared(&server.owner).await.unwrap();

    assert_eq!(texts(&server.owner, OPEN_TO_ANON).await, ["profile"]);
    assert_eq!(migrated.warnings, [""; 0]);
}

#[tokio::test]
async fn default_grants_of_an_existing_installation_are_reported_with_the_cure_and_not_revoked() {
    let server = Server::start().await;
    let db = &server.owner;
    execute(db, DEFAULT_GRANTS).await;
    first_release(db).await;

    let [warning] = &migrate(db).await.unwrap().warnings[..] else { panic!("not one warning") };

    execute(&server.login("anon"), "table job; table tailcar_outbox.job").await;
    execute(db, &warning[warning.find("revoke").unwrap()..]).await;
    assert_eq!(migrate(db).await.unwrap().warnings, [""; 0]);
    assert_eq!(texts(db, OPEN_TO_ANON).await, [""; 0]);
}

#[tokio::test]
async fn grants_on_the_old_names_let_a_writer_use_the_new_ones_but_not_past_row_security() {
    let server = Server::start().await;
    let (db, shop) = (&server.owner, server.login("shop"));
    first_release(db).await;
    migrate(db).await.unwrap();
    let grants = "create role shop login; grant select, insert on job, outbox_event to shop;
                  grant execute on function tailcar_publish to shop";
    execute(db, grants).await;

    enqueue(&shop).await.unwrap();
    execute(&shop, "select tailcar_outbox.tailcar_publish('audit', 'hello')").await;

    execute(db, "alter table job enable row level security").await;
    migrate(db).await.unwrap();
    assert_eq!(whole(&shop, "select count(*) from tailcar_outbox.outbox_event").await, 2);
    assert!(sqlx::query("table tailcar_outbox.job").fetch_one(&shop).await.is_err());
}
