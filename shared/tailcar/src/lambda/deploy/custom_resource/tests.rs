use crate::database::Postgres;
use crate::database::settings::{Access, Database, Pooler, Tls};
use sqlx::PgPool;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::super::function_login::{FunctionLogin, User};
use super::*;
use crate::deploy::Plan;

async fn migration(url: String) -> Migration<'static> {
    let (access, tls, pooler) = (Access::Url(url), Tls::AsUrl, Pooler::None);
    let settings = Database { access, connections_max: 1, tls, pooler };
    let aws = crate::lambda::aws::load().await;
    let database = Postgres::new(&settings, &aws).unwrap();
    Migration {
        database,
        plan: Plan::default(),
        template: None,
        logins: false,
        function_login: FunctionLogin { settings, user: User::Owner, pooler: None, aws },
        open_port: None,
        is_stacks_cluster: false,
    }
}

fn event(request_type: &str) -> Value {
    json!({
        "RequestType": request_type, "StackId": "stack", "RequestId": "one", "LogicalResourceId": "Schema",
        "ResourceProperties": {"SchemaHash": "x"},
    })
}

/// What CloudFormation receives for `request_type`.
async fn response_to(request_type: &str, migration: &Migration<'_>, time_left: TimeLeft) -> Value {
    response_to_event(event(request_type), migration, time_left).await
}

async fn response_to_event(mut event: Value, migration: &Migration<'_>, time_left: TimeLeft) -> Value {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/answer?signed", listener.local_addr().unwrap());
    let received = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut text = String::new();
        while !text.ends_with('}') {
            let mut some = [0; 4096];
            let count = stream.read(&mut some).await.unwrap();
            text.push_str(std::str::from_utf8(&some[..count]).unwrap());
        }
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").await.unwrap();
        text
    });
    event["ResponseURL"] = json!(url);
    let request = CloudFormationRequest::parse(&event).unwrap().unwrap();
    Box::pin(answer(&request, migration, time_left)).await.unwrap();
    let text = received.await.unwrap();
    assert!(text.starts_with("PUT /answer?signed "), "{text}");
    assert!(!text.to_lowercase().contains("content-type"), "the URL is signed without one: {text}");
    serde_json::from_str(text.split("\r\n\r\n").nth(1).unwrap()).unwrap()
}

fn a_minute() -> TimeLeft {
    TimeLeft::lasting(Duration::from_mins(1))
}

#[testkit::test(Empty)]
async fn create_and_update_migrate_and_name_the_same_resource(db: PgPool) {
    let migration = migration(sqlx::ConnectOptions::to_url_lossy(&*db.connect_options()).to_string()).await;

    let created = response_to("Create", &migration, a_minute()).await;
    let updated = response_to("Update", &migration, a_minute()).await;

    assert_eq!((&created["Status"], &updated["Status"]), (&json!("SUCCESS"), &json!("SUCCESS")));
    assert!(created["Data"]["Applied"].as_str().unwrap().starts_with("0001 base, "), "{created}");
    assert_eq!(updated["Data"]["Applied"], "");
    assert_eq!(created["Data"]["SchemaHash"], crate::database::migrate::schema_hash());
    assert_eq!(created["PhysicalResourceId"], updated["PhysicalResourceId"]);
    assert_eq!((&created["StackId"], &created["RequestId"]), (&json!("stack"), &json!("one")));
}

#[testkit::test(Empty)]
async fn pipeline_needs_a_database_name_unless_its_stack_already_runs_without_one(db: PgPool) {
    let market = migration(sqlx::ConnectOptions::to_url_lossy(&*db.connect_options()).to_string()).await;
    let pipeline = Migration { plan: Plan { is_pipeline: true, ..Plan::default() }, ..market };

    for (request_type, old, new, status) in [
        ("Create", None, "", "FAILED"),
        ("Create", None, " ", "FAILED"),
        ("Update", Some("shop"), "", "FAILED"),
        ("Delete", None, "", "SUCCESS"),
        ("Update", Some(""), "", "SUCCESS"),
        ("Update", Some(""), "shop", "SUCCESS"),
        ("Create", None, "shop", "SUCCESS"),
    ] {
        let mut event = event(request_type);
        event["ResourceProperties"]["Database"] = json!(["secret", "", new]);
        if let Some(old) = old {
            event["OldResourceProperties"] = json!({ "Database": ["secret", "", old] });
        }

        let response = response_to_event(event, &pipeline, a_minute()).await;

        assert_eq!(response["Status"], status, "{request_type} from {old:?} to {new:?}: {response}");
        if status == "FAILED" {
            assert_eq!(response["Reason"], NO_NAME);
            assert_eq!(crate::database::migrate::applied(&db).await.unwrap(), []);
        }
    }
}

#[testkit::test(OwnSchema)]
async fn missing_database_fails_the_deploy_unless_the_cluster_or_the_database_is_the_stacks_own(db: PgPool) {
    let name = format!("misspelt_{}", std::process::id());
    let url = sqlx::ConnectOptions::to_url_lossy(&(*db.connect_options()).clone().database(&name));
    for (is_stacks_cluster, owns_database) in [(false, false), (true, false), (false, true)] {
        let plan = Plan { owns_database, ..Plan::default() };
        let migration = Migration { plan, is_stacks_cluster, ..migration(url.to_string()).await };

        let response = response_to("Create", &migration, a_minute()).await;

        let drop = sqlx::AssertSqlSafe(format!("drop database {name} with (force)"));
        let was_created = sqlx::raw_sql(drop).execute(&db).await.is_ok();
        assert_eq!(was_created, is_stacks_cluster || owns_database, "{response}");
        assert_eq!(response["Status"], if was_created { "SUCCESS" } else { "FAILED" }, "{response}");
        assert_eq!(
            response.to_string().contains("does not exist: correct its name"),
            !was_created,
            "{response}"
        );
    }
}

#[testkit::test(Empty, medium)]
async fn second_stack_is_refused_before_any_migration(db: PgPool) {
    testkit::releases::restore_schema(&db, "c84f16d-market").await;
    let running = "insert into lane (destination) values ('mail'); update lane set watched_until = now()";
    sqlx::raw_sql(running).execute(&db).await.unwrap();
    let migration = migration(sqlx::ConnectOptions::to_url_lossy(&*db.connect_options()).to_string()).await;

    let refused = response_to("Create", &migration, a_minute()).await;
    let upgraded = response_to("Update", &migration, a_minute()).await;

    assert!(refused["Reason"].as_str().unwrap().contains("another stack"), "{refused}");
    assert!(upgraded["Data"]["Applied"].to_string().starts_with("\"0045 "), "{upgraded}");
}

#[test]
fn kind_of_update_follows_from_the_old_and_new_properties() {
    let of = |name, shares| json!({ "Database": ["secret", "", name], "ShareOutbox": shares });
    let released = json!({ "Database": ["secret", "", "a"] });
    for (old, new, change) in [
        (released, of("a", "false"), Change::Other),
        (of("a", "true"), of("b", "false"), Change::Database),
        (of("a", "false"), of("b", "true"), Change::Share),
        (of("a", "true"), of("a", "false"), Change::StopSharing),
    ] {
        let mut event = event("Update");
        (event["OldResourceProperties"], event["ResourceProperties"]) = (old, new);
        event["ResponseURL"] = json!("unused");

        assert_eq!(CloudFormationRequest::deserialize(&event).unwrap().stack().change, change, "{event}");
    }
}

#[tokio::test]
async fn failure_and_timeout_are_reported_to_cloudformation() {
    let unreachable = migration("postgres://127.0.0.1:1/none".to_owned()).await;
    for time in [Duration::from_secs(20), Duration::ZERO].map(TimeLeft::lasting) {
        let answer = response_to("Create", &unreachable, time).await;
        assert_eq!(answer["Status"], "FAILED", "{answer}");
        assert_ne!(answer["Reason"], "", "{answer}");
    }
}

#[tokio::test]
async fn only_a_first_deploy_is_told_to_delete_its_stack() {
    let unreachable = migration("postgres://127.0.0.1:1/none".to_owned()).await;
    for (request_type, is_told) in [("Create", true), ("Update", false)] {
        let mut event = event(request_type);
        event["StackId"] = json!("arn:aws:cloudformation:us-east-1:123456789012:stack/shop-jobs/1");

        let answer = response_to_event(event, &unreachable, TimeLeft::lasting(Duration::ZERO)).await;

        assert_eq!(answer.to_string().contains("`sam delete --stack-name shop-jobs`"), is_told, "{answer}");
    }
}

#[test]
fn responses_go_only_to_the_buckets_of_cloudformation() {
    let bucket = "cloudformation-custom-resource-response-euwest1";
    assert!(is_cloudformation(&format!("https://{bucket}.s3-eu-west-1.amazonaws.com/key?signed")));
    assert!(is_cloudformation(&format!("https://s3.cn-north-1.amazonaws.com.cn/{bucket}/key")));
    assert!(!is_cloudformation(&format!("https://{bucket}.amazonaws.com.example.com/key")));
    assert!(!is_cloudformation("https://other.s3.amazonaws.com/key"));
    assert!(!is_cloudformation("http://127.0.0.1/key"));
}

#[tokio::test]
async fn delete_succeeds_without_a_database() {
    let unreachable = migration("postgres://127.0.0.1:1/none".to_owned()).await;
    assert_eq!(response_to("Delete", &unreachable, a_minute()).await["Status"], "SUCCESS");
}
