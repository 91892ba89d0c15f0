use std::sync::atomic::{AtomicU32, Ordering};

use crate::database::settings::{Access, Database, Pooler, Tls};
use sqlx::{AssertSqlSafe, ConnectOptions, PgPool};
use testkit::secrets_manager::{ARN, SecretsManager};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

use super::super::function_login::User;
use super::super::ownership::Change;
use super::*;

const STACK: Stack<'static> = Stack { id: "stack", change: Change::Create };

/// A secret as RDS would store it, for a user and a database of the test's server.
fn secret(db: &PgPool, user: &str, database: &str) -> Value {
    let address = db.connect_options().to_url_lossy();
    json!({
        "username": user, "password": address.password(), "host": address.host_str(),
        "port": address.port(), "dbname": database,
    })
}

async fn execute(db: &PgPool, statement: String) {
    sqlx::raw_sql(AssertSqlSafe(statement)).execute(db).await.unwrap();
}

fn settings() -> Database {
    let access = Access::Secret { arn: ARN.to_owned(), host: None, port: None, name: None };
    Database { access, connections_max: 1, tls: Tls::Disable, pooler: Pooler::None }
}

fn login_of(user: User, manager: &SecretsManager) -> FunctionLogin {
    FunctionLogin { settings: settings(), user, pooler: None, aws: manager.aws() }
}

fn by_secret(manager: &SecretsManager) -> Migration<'static> {
    let (database, plan) = (Postgres::new(&settings(), &manager.aws()).unwrap(), Plan::default());
    Migration {
        database,
        plan,
        template: None,
        logins: false,
        function_login: login_of(User::Owner, manager),
        open_port: None,
        is_stacks_cluster: false,
    }
}

/// One attempt at a deploy, and what CloudFormation would show.
async fn deploy(migration: &Migration<'_>) -> Result<Migrated, String> {
    match migration.run_in_deploy(STACK, TimeLeft::lasting(ATTEMPT)).await {
        Ok(migrated) => Ok(migrated),
        Err(error) => Err(migration.reason(&error).await),
    }
}

#[testkit::test(OwnSchema)]
async fn deploy_fails_until_the_functions_can_log_in_with_their_secret(db: PgPool) {
    let there = db.connect_options().get_database().unwrap().to_owned();
    let owner = SecretsManager::with(&secret(&db, "postgres", &there));
    let functions = SecretsManager::with(&json!({ "username": "functions", "password": "one" }));
    let migration = |pooler| Migration {
        function_login: FunctionLogin { pooler, ..login_of(User::Secret(ARN.to_owned()), &functions) },
        logins: true,
        ..by_secret(&owner)
    };
    let direct = migration(None);

    let error = deploy(&direct).await.unwrap_err();
    assert!(error.contains("FunctionSecretArn") && error.contains("specifies the database host"), "{error}");
    deploy(&migration(Some("127.0.0.1".to_owned()))).await.unwrap();

    functions.put(&secret(&db, "mistyped", &there));
    let error = deploy(&direct).await.unwrap_err();
    assert!(error.contains("FunctionSecretArn") && error.contains("mistyped"), "{error}");

    functions.put(&secret(&db, &format!("tailcar_{there}_relay_login"), &there));
    deploy(&direct).await.unwrap();
}

/// Forwards connections to the test's server, and returns its own port. Like a pooler, it rejects each login for whose startup
/// message `rejects` is true.
async fn pooler(db: &PgPool, rejects: impl Fn(&str) -> bool + Send + 'static) -> u16 {
    const REJECTION: &[u8] = b"E\0\0\0\x23SFATAL\0VFATAL\0C08P01\0Mnot now\0\0";
    let server = (db.connect_options().get_host().to_owned(), db.connect_options().get_port());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let length = client.read_u32().await.unwrap();
            let mut startup = vec![0; length as usize - 4];
            client.read_exact(&mut startup).await.unwrap();
            if rejects(&String::from_utf8_lossy(&startup)) {
                client.write_all(REJECTION).await.unwrap();
                continue;
            }
            let mut server = TcpStream::connect(&server).await.unwrap();
            server.write_all(&[&length.to_be_bytes(), &startup[..]].concat()).await.unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        }
    });
    port
}

/// A deploy whose migrator reaches the server directly, while the functions log in through `port`.
async fn deploy_with_functions_at(db: &PgPool, port: u16) -> Result<Migrated, String> {
    let mut secret = secret(db, "postgres", db.connect_options().get_database().unwrap());
    let direct = SecretsManager::with(&secret);
    secret["port"] = port.into();
    let function_login = login_of(User::Owner, &SecretsManager::with(&secret));
    deploy(&Migration { function_login, ..by_secret(&direct) }).await
}

#[testkit::test(OwnSchema, medium)]
async fn deploy_fails_if_the_owners_address_rejects_the_options_of_the_functions(db: PgPool) {
    let port = pooler(&db, |startup| startup.contains("statement_timeout")).await;

    let error = deploy_with_functions_at(&db, port).await.unwrap_err();

    assert!(error.contains("direct address in DatabaseHost") && error.contains("not now"), "{error}");
}

#[testkit::test(OwnSchema, medium)]
async fn busy_database_fails_no_deploy(db: PgPool) {
    let logins = AtomicU32::new(0);
    let once = pooler(&db, move |_| logins.fetch_add(1, Ordering::Relaxed) == 0).await;
    let always = pooler(&db, |_| true).await;

    for port in [once, always] {
        deploy_with_functions_at(&db, port).await.unwrap();
    }
}

#[testkit::test(OwnSchema, medium)]
async fn server_that_cannot_be_reached_is_named_with_the_likely_cause(db: PgPool) {
    let secret = secret(&db, "postgres", db.connect_options().get_database().unwrap());
    deploy(&Migration { open_port: Some(1), ..by_secret(&SecretsManager::with(&secret)) }).await.unwrap();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (silent, closed) = (listener.local_addr().unwrap().port(), 1);

    let cases = [
        (silent, None, "is not responding", "add VpcId, SubnetIds".to_owned()),
        (
            silent,
            Some(silent),
            "is not responding",
            "DatabaseSecurityGroupId is its security group".to_owned(),
        ),
        (silent, Some(1), "is not responding", format!("add DatabaseHost=127.0.0.1:{silent}")),
        (closed, None, "refuses connections", "Check the host and port".to_owned()),
    ];
    futures::future::join_all(cases.map(async |(port, open_port, cause, remedy)| {
        let mut secret = secret.clone();
        secret["port"] = port.into();

        let migration = Migration { open_port, ..by_secret(&SecretsManager::with(&secret)) };
        let error = deploy(&migration).await.unwrap_err();

        assert!(error.contains(&format!("127.0.0.1:{port} {cause}")) && error.contains(&remedy), "{error}");
    }))
    .await;
}

#[testkit::test(OwnSchema)]
async fn wrong_password_is_blamed_on_its_secret_and_the_corrected_one_works(db: PgPool) {
    let right = secret(&db, "postgres", db.connect_options().get_database().unwrap());
    let mut wrong = right.clone();
    wrong["password"] = "hunter2".into();
    let manager = SecretsManager::with(&wrong);
    let migration = by_secret(&manager);

    let error = deploy(&migration).await.unwrap_err();

    assert!(error.contains(&format!("put-secret-value` in {ARN}")) && !error.contains("hunter2"), "{error}");
    manager.put(&right);
    deploy(&migration).await.unwrap();
}

#[testkit::test(Empty)]
async fn statement_in_the_error_of_a_user_without_privileges_makes_the_next_deploy_succeed(db: PgPool) {
    let user = format!("plain-{}", std::process::id());
    execute(&db, format!("create role \"{user}\" login")).await;
    let manager = SecretsManager::with(&secret(&db, &user, db.connect_options().get_database().unwrap()));
    let migration = by_secret(&manager);

    let error = deploy(&migration).await.unwrap_err();

    execute(&db, error.split("have it run: ").nth(1).expect(&error).to_owned()).await;
    deploy(&migration).await.unwrap();
}

#[testkit::test(Empty)]
async fn deploy_waits_until_its_new_rights_take_effect(db: PgPool) {
    let there = db.connect_options().get_database().unwrap().to_owned();
    let manager = SecretsManager::with(&secret(&db, "postgres", &there));
    manager.refuse(1);

    let limit = TimeLeft::lasting(Duration::from_mins(1));
    let migrated = by_secret(&manager).run_in_deploy(STACK, limit).await.unwrap();

    assert!(!migrated.applied.is_empty());
}

#[testkit::test(OwnSchema)]
async fn own_database_is_created_if_the_user_has_the_right(db: PgPool) {
    let name = format!("missing-{}", std::process::id());
    execute(&db, format!("create role \"{name}\" login")).await;

    let manager = SecretsManager::with(&secret(&db, &name, &name));
    let as_owner =
        || Migration { plan: Plan { owns_database: true, ..Plan::default() }, ..by_secret(&manager) };
    let refused = as_owner().run(TimeLeft::lasting(ATTEMPT)).await.unwrap_err();
    let message = Chain(&refused).to_string();
    assert!(message.contains(&format!("the database \"{name}\" does not exist")), "{message}");

    execute(&db, format!("alter role \"{name}\" createdb createrole")).await;
    let migration = as_owner();
    let created = migration.run(TimeLeft::lasting(ATTEMPT)).await;
    drop(migration);
    let found = sqlx::query("select from pg_database where datname = $1").bind(&name);
    let found = found.fetch_optional(&db).await.unwrap();
    execute(&db, format!("drop database if exists \"{name}\" with (force)")).await;
    execute(&db, format!("drop role \"{name}\"")).await;
    assert!(found.is_some(), "{created:?}");
}

#[testkit::test(Empty)]
async fn deploy_fails_if_the_functions_cannot_log_in_by_iam(db: PgPool) {
    let manager =
        SecretsManager::with(&secret(&db, "postgres", db.connect_options().get_database().unwrap()));
    let function_login = login_of(User::Iam, &manager);
    let migration = Migration { logins: true, function_login, ..by_secret(&manager) };
    let prefix = deploy(&migration).await.unwrap().role_prefix;
    execute(&db, format!("alter role {prefix}monitor_login nologin")).await;

    let error = deploy(&migration).await.unwrap_err();

    assert!(error.contains("failed to log in by IAM"), "{error}");
}

#[tokio::test]
async fn lasting_refusal_is_reported_before_the_timeout() {
    let manager = SecretsManager::with(&json!({}));
    manager.refuse(u32::MAX);

    let error = by_secret(&manager).run_in_deploy(STACK, TimeLeft::lasting(ATTEMPT)).await.unwrap_err();

    assert!(Chain(&error).to_string().contains("AccessDeniedException"), "{}", Chain(&error));
}

#[testkit::test(Empty)]
async fn consumer_may_use_new_tables_only_in_the_stacks_own_cluster_and_gains_nothing_in_the_outbox(
    db: PgPool,
) {
    let manager =
        SecretsManager::with(&secret(&db, "postgres", db.connect_options().get_database().unwrap()));
    let outbox_privileges = async || {
        let query = "select relname || ' ' || entry from pg_class, unnest(relacl::text[]) as entry
                      where relnamespace = 'tailcar_outbox'::regnamespace and entry like '%consumer=%' order by 1";
        sqlx::query_scalar::<_, String>(query).fetch_all(&db).await.unwrap()
    };
    for is_stacks_cluster in [false, true] {
        let migration = Migration {
            plan: Plan { is_pipeline: true, ..Plan::default() },
            is_stacks_cluster,
            ..by_secret(&manager)
        };
        let prefix = deploy(&migration).await.unwrap().role_prefix;

        let write = format!(
            "create schema shop; create table shop.voucher (id serial); set local role {prefix}consumer;
             insert into shop.voucher default values; update shop.voucher set id = id + 1; delete from shop.voucher"
        );
        let written = sqlx::raw_sql(AssertSqlSafe(write)).execute(&db).await;
        assert_eq!(written.is_ok(), is_stacks_cluster, "{written:?}");
    }

    // Like the tables of a later release, these are created under the default privileges.
    let before = outbox_privileges().await;
    execute(&db, "drop schema tailcar_outbox cascade".to_owned()).await;
    crate::migrate(&db).await.unwrap();
    assert!(!before.is_empty());
    assert_eq!(outbox_privileges().await, before);
}
