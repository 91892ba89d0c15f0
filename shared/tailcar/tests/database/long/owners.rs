//! An outbox has one owner, whoever migrates it.

use sqlx::PgPool;
use tailcar::{migrate, migration_sql};
use testkit::releases::{FIRST, WITH_WORKERS, restore};
use testkit::server::Server;

use crate::database::fixtures::{execute, refusal, texts};

/// It runs as its owner, and calls functions that are new since 0.1.5.
const WHAT_A_WORKER_DOES: &str = "select tailcar_outbox.tailcar_record_retention('35 days', 'worker')";
/// What an upgrade to 0.1.6 by another user has left.
const SECOND_OWNER: &str = "alter function tailcar_outbox.tailcar_renew_holds owner to postgres;
                            alter table tailcar_outbox.tailcar_hold owner to postgres";

async fn owners(db: &PgPool) -> Vec<String> {
    let query = "select relowner::regrole::text from pg_class where relnamespace = 'tailcar_outbox'::regnamespace
                 union select proowner::regrole::text from pg_proc where pronamespace = 'tailcar_outbox'::regnamespace
                 union select nspowner::regrole::text from pg_namespace where nspname = 'tailcar_outbox'
                 order by 1";
    texts(db, query).await
}

#[tokio::test]
async fn upgrade_by_a_superuser_or_a_member_leaves_everything_to_the_owner() {
    let server = Server::start().await;
    execute(&server.superuser, "create role rotated login in role owner").await;
    for release in [FIRST, WITH_WORKERS] {
        for (user, printed) in
            [("postgres", false), ("postgres", true), ("rotated", false), ("rotated", true)]
        {
            restore(&server.owner, release).await;
            let migrator = server.login(user);

            if printed {
                execute(&migrator, &format!("{} create table after_it ()", migration_sql())).await;
                let owner = "select tableowner::text from pg_tables where tablename = 'after_it'";
                assert_eq!(texts(&migrator, owner).await, [user], "the caller gets its role back");
            } else {
                assert!(migrate(&migrator).await.unwrap().writer_role.is_some());
            }

            assert_eq!(owners(&server.owner).await, ["owner"], "{release} by {user}");
            execute(&server.owner, WHAT_A_WORKER_DOES).await;
            let anew = "drop schema public, tailcar_outbox cascade; create schema public authorization owner";
            execute(&server.superuser, anew).await;
        }
    }
}

#[tokio::test]
async fn first_installation_belongs_to_the_owner_of_the_empty_schema() {
    let server = Server::start().await;
    execute(&server.owner, "create schema tailcar_outbox").await;

    migrate(&server.superuser).await.unwrap();

    assert_eq!(owners(&server.owner).await, ["owner"]);
}

#[tokio::test]
async fn second_owner_is_removed_by_whoever_may_and_the_others_get_the_statements() {
    let server = Server::start().await;
    restore(&server.owner, "57924a00-bank").await;
    execute(&server.superuser, SECOND_OWNER).await;

    let refused = refusal(&server.owner, &migration_sql()).await;
    execute(
        &server.superuser,
        &refused[refused.find("alter ").expect(&refused)..=refused.rfind(';').unwrap()],
    )
    .await;
    migrate(&server.owner).await.unwrap();
    assert_eq!(owners(&server.owner).await, ["owner"]);

    execute(&server.superuser, SECOND_OWNER).await;
    assert_eq!(migrate(&server.superuser).await.unwrap().applied, [""; 0]);
    assert_eq!(owners(&server.owner).await, ["owner"]);
}

#[tokio::test]
async fn writer_that_would_have_to_upgrade_is_told_who_owns_the_outbox() {
    let server = Server::start().await;
    restore(&server.owner, "57924a00-bank").await;
    execute(&server.superuser, "create role shop login in role tailcar_tailcar_writer").await;

    let error = format!("{:?}", migrate(&server.login("shop")).await.unwrap_err());

    assert!(error.contains("belongs to another database user: migrate as owner"), "{error}");
}

#[tokio::test]
async fn writer_that_would_have_to_build_an_index_is_told_that_the_outbox_has_another_owner() {
    let server = Server::start().await;
    restore(&server.owner, testkit::releases::WITH_PARTS).await;
    execute(&server.superuser, "create role shop login in role tailcar_tailcar_writer").await;

    let error = format!("{:?}", migrate(&server.login("shop")).await.unwrap_err());

    assert!(error.contains("belongs to another database user"), "{error}");
}
