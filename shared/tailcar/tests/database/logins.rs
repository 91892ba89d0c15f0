//! The users for IAM logins, on a server that has the role `rds_iam`.

use tailcar::database::roles::{COMPONENTS, create_logins};
use tailcar::lambda::telemetry::Chain;
use tailcar::migrate;

use crate::database::fixtures::{execute, texts};
use testkit::server::Server;

#[tokio::test]
async fn owner_who_may_not_grant_rds_iam_is_told_to_use_the_master_and_leaves_no_half_made_login() {
    let server = Server::start().await;
    // Before PostgreSQL 16, createrole may grant any role but a superuser.
    let version = server.owner.acquire().await.unwrap().server_version_num().unwrap();
    let attribute = if version < 160_000 { "superuser" } else { "" };
    execute(&server.superuser, &format!("create role rds_iam {attribute}")).await;
    migrate(&server.owner).await.unwrap();

    let error = Chain(&create_logins(&server.owner).await.unwrap_err()).to_string();
    assert!(error.contains("master user") && error.contains("Do not grant rds_iam to owner"), "{error}");

    create_logins(&server.superuser).await.unwrap();
    let members = "select member::regrole::text from pg_auth_members where roleid = 'rds_iam'::regrole";
    assert_eq!(texts(&server.owner, members).await.len(), COMPONENTS.len());
    create_logins(&server.owner).await.unwrap();
}
