//! Which stack or database the command works on, and that it says so. A server on loopback plays the stack.

use std::ffi::OsStr;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::get;
use serde_json::json;
use sqlx::{ConnectOptions, PgPool};
use tokio::net::TcpListener;

use crate::{assert_says, url_after};

const CANCEL: &str = "cancel --state scheduled --why unwanted --yes";
/// Enough of a response for each command.
const RESPONSE: &str = r#"{"action": "cancel", "action_id": 1, "dry_run": false, "result": {"cancelled": ["a"]}, "job_ids": [], "jobs": []}"#;

struct Stack {
    address: String,
    requests: Arc<Mutex<Vec<String>>>,
}

impl Stack {
    async fn with(outputs: &[(&str, &str)], parameters: &[(&str, &str)]) -> Self {
        let members = |kind: &str, pairs: &[(&str, &str)]| {
            let member = |(key, value): &(&str, &str)| {
                format!("<member><{kind}Key>{key}</{kind}Key><{kind}Value>{value}</{kind}Value></member>")
            };
            format!("<{kind}s>{}</{kind}s>", pairs.iter().map(member).collect::<String>())
        };
        let always =
            ["ApiUrl", "OperatorUrl", "OperatorFunctionName", "Destinations"].map(|key| (key, "mail"));
        let description = format!(
            "<DescribeStacksResponse><DescribeStacksResult><Stacks><member>{}{}</member></Stacks>\
             </DescribeStacksResult></DescribeStacksResponse>",
            members("Output", &[&always, outputs].concat()),
            members("Parameter", parameters),
        );
        let requests = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&requests);
        let respond = async move |body: String| {
            let response = if body.contains("DescribeStacks") { description } else { RESPONSE.to_owned() };
            seen.lock().unwrap().push(body);
            response
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, Router::new().fallback(respond)).into_future());
        Self { address, requests }
    }

    /// The exit code and standard error.
    async fn run(&self, url: impl AsRef<OsStr>, arguments: &str) -> (i32, String) {
        self.run_with(&[("AWS_ACCESS_KEY_ID", "test"), ("AWS_SECRET_ACCESS_KEY", "test")], url, arguments)
            .await
    }

    async fn run_with(
        &self,
        credentials: &[(&str, &str)],
        url: impl AsRef<OsStr>,
        arguments: &str,
    ) -> (i32, String) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tailcar"));
        // A tab stands for a space within an argument.
        command.args(arguments.split(' ').map(|each| each.replace('\t', " ")));
        command.env_clear().env("DATABASE_URL", url).envs([
            ("AWS_ENDPOINT_URL", self.address.as_str()),
            ("AWS_EC2_METADATA_DISABLED", "true"),
            ("AWS_REGION", "eu-west-1"),
        ]);
        command.envs(credentials.iter().copied());
        let output = tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap();
        assert!(!String::from_utf8(output.stdout).unwrap().contains("Using"));
        (output.status.code().unwrap(), String::from_utf8(output.stderr).unwrap())
    }

    fn take_requests(&self) -> Vec<String> {
        std::mem::take(&mut self.requests.lock().unwrap())
    }
}

#[testkit::test(OwnSchema)]
async fn aws_is_used_only_if_a_stack_is_named(db: PgPool) {
    let stack = Stack::with(&[], &[]).await;
    let with_outbox = url_after(&db, "select").await;
    assert_says(stack.run(&with_outbox, "status").await, 0, "Using the database test_");
    testkit::pools::empty(&db).await;
    let misspelt = (*db.connect_options()).clone().database("not_here").to_url_lossy();
    for (url, said) in [
        ("", "pass --stack NAME"),
        (&with_outbox, "install one with `tailcar migrate`"),
        (misspelt.as_str(), "cannot connect to the database not_here"),
        ("postgres://127.0.0.1:port/shop", "DATABASE_URL"),
    ] {
        for arguments in [CANCEL, "resume mail --why over", "status"] {
            assert_says(stack.run(url, arguments).await, 2, said);
        }
        for arguments in ["smoke", "database-url"] {
            assert_says(stack.run(url, arguments).await, 2, "pass --stack NAME");
        }
        assert_eq!(stack.take_requests(), [""; 0], "{url}");
        assert_says(stack.run(url, &format!("{CANCEL} --stack shop")).await, 0, "Using the stack shop");
        stack.take_requests();
    }
}

#[tokio::test]
async fn credentials_come_from_aws_login_or_from_a_process() {
    /// Named after the SHA-256 of the session.
    const CACHED: &str =
        ".aws/login/cache/3f3af1ecebbd1410ab417ec0d27bbfcb5d340e177ae159b59fc8626c2dfd9175.json";
    const PROFILES: &str = r#"
[profile login]
login_session = session
[profile process]
credential_process = echo '{"Version": 1, "AccessKeyId": "a", "SecretAccessKey": "b"}'
[profile logged-out]
login_session = another
"#;
    const TOKEN: &str = r#"{
        "accessToken": {"accessKeyId": "a", "secretAccessKey": "b", "sessionToken": "c", "accountId": "1",
                        "expiresAt": "2999-01-01T00:00:00Z"},
        "refreshToken": "d", "clientId": "e", "dpopKey": "f"}"#;
    let (stack, home) = (Stack::with(&[], &[]).await, concat!(env!("CARGO_TARGET_TMPDIR"), "/aws-home"));
    std::fs::create_dir_all(format!("{home}/.aws/login/cache")).unwrap();
    std::fs::write(format!("{home}/.aws/config"), PROFILES).unwrap();
    std::fs::write(format!("{home}/{CACHED}"), TOKEN).unwrap();

    for (profile, code, text) in [("login", 0, "Using"), ("process", 0, "Using"), ("logged-out", 2, "login")]
    {
        assert_says(
            stack
                .run_with(&[("HOME", home), ("AWS_PROFILE", profile)], "", &format!("{CANCEL} --stack shop"))
                .await,
            code,
            text,
        );
    }
}

#[tokio::test]
async fn cloudformation_is_asked_at_its_own_endpoint_and_again_only_after_a_transient_error() {
    let stack = Stack::with(&[], &[]).await;
    for (status, code, message, attempts) in [
        (400, "Throttling", "Rate exceeded", 2),
        (503, "ServiceUnavailable", "Try later", 2),
        (403, "AccessDenied", "Not authorized", 1),
        (400, "ValidationError", "Stack with id a does not exist", 1),
        (200, "", "ROLLBACK_COMPLETE", 1),
    ] {
        let seen = Arc::clone(&stack.requests);
        let refuse = async move |body: String| {
            seen.lock().unwrap().push(body);
            if status == 200 {
                let stacks =
                    format!("<Stacks><member><StackStatus>{message}</StackStatus></member></Stacks>");
                return (
                    StatusCode::OK,
                    format!("<Response><DescribeStacksResult>{stacks}</DescribeStacksResult></Response>"),
                );
            }
            let error =
                format!("<Error><Type>Sender</Type><Code>{code}</Code><Message>{message}</Message></Error>");
            (StatusCode::from_u16(status).unwrap(), format!("<ErrorResponse>{error}</ErrorResponse>"))
        };
        let server = testkit::http::Server::start(Router::new().fallback(refuse)).await;
        let variables = [
            ("AWS_ACCESS_KEY_ID", "test"),
            ("AWS_SECRET_ACCESS_KEY", "test"),
            ("AWS_MAX_ATTEMPTS", "2"),
            ("AWS_ENDPOINT_URL_CLOUDFORMATION", &format!("http://{}", server.address)),
        ];

        assert_says(stack.run_with(&variables, "", "status --stack=a&b").await, 2, message);

        let request = "Action=DescribeStacks&Version=2010-05-15&StackName=a%26b";
        assert_eq!(stack.take_requests(), vec![request; attempts]);
    }
}

#[tokio::test]
async fn region_and_profile_override_the_environment_and_a_missing_stack_names_those_of_sam() {
    // It has no stack, and answers with the key and the region that have signed the request.
    let refuse = async |headers: HeaderMap| {
        let signed: Vec<_> = headers["authorization"].to_str().unwrap().split(['=', '/']).collect();
        let message = format!("<Message>for {} at {}, it does not exist</Message>", signed[1], signed[3]);
        let error =
            format!("<ErrorResponse><Error><Code>ValidationError</Code>{message}</Error></ErrorResponse>");
        (StatusCode::BAD_REQUEST, error)
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, Router::new().fallback(refuse)).into_future());
    let folder = crate::folder("regions");
    let keys = "aws_access_key_id = ops\naws_secret_access_key = ops";
    std::fs::write(folder.join("config"), format!("[profile ops]\nregion = ap-south-1\n{keys}")).unwrap();
    std::fs::write(folder.join("samconfig.toml"), "[default.deploy.parameters]\nregion = 'eu-west-1'")
        .unwrap();
    let hint = "to look in the account and region from samconfig.toml, add --region eu-west-1";

    for (arguments, said) in [
        ("smoke --stack a", format!("for own at us-east-1, it does not exist in us-east-1; {hint}\n")),
        (
            "status --stack a --region eu-west-1",
            "for own at eu-west-1, it does not exist in eu-west-1\n".into(),
        ),
        ("--profile ops smoke --stack a", "for ops at ap-south-1".into()),
        ("--profile ops --region eu-west-1 dead --stack a", "for ops at eu-west-1".into()),
        ("--profile opps dead --stack a", "the profile opps has none or does not exist".into()),
        ("worker jobs --profile ops", "set AWS_REGION and AWS_PROFILE".into()),
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tailcar"));
        command.args(arguments.split(' ')).current_dir(&folder).env_clear().env("AWS_CONFIG_FILE", "config");
        command.envs([("AWS_ENDPOINT_URL", address.as_str()), ("AWS_EC2_METADATA_DISABLED", "true")]);
        command.envs([("AWS_ACCESS_KEY_ID", "own"), ("AWS_SECRET_ACCESS_KEY", "own")]);
        command.envs((!arguments.contains("--profile")).then_some(("AWS_REGION", "us-east-1")));
        let output = tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap();

        assert_says((output.status.code().unwrap(), String::from_utf8(output.stderr).unwrap()), 2, &said);
    }
}

#[tokio::test]
async fn flag_that_names_no_stack_reaches_none() {
    let stack = Stack::with(&[], &[]).await;
    assert_says(stack.run("", "smoke --database").await, 2, "not --database");
    assert_says(stack.run("", &format!("{CANCEL} --stack=")).await, 2, "--stack");
    assert_eq!(stack.take_requests(), [""; 0]);
}

#[tokio::test]
async fn stack_is_named_with_the_database_that_it_reports() {
    for (reported, database) in [("other at db:5432", "other at db:5432"), ("a &amp; b", "a & b")] {
        let stack = Stack::with(&[("OutboxDatabase", reported)], &[("DatabaseName", "shop")]).await;
        for arguments in [CANCEL, "resume mail --why over", "status", "smoke"] {
            let named = format!("Using the stack tailcar in eu-west-1, with the database {database}\n");
            assert_says(stack.run("", &format!("{arguments} --stack tailcar")).await, 0, &named);
        }
    }
}

/// Runs the command on a stack whose functions are behind `lambda`.
async fn with_lambda(stack: &Stack, lambda: Router, arguments: &str) -> (i32, String) {
    let server = testkit::http::Server::start(lambda).await;
    let variables = [
        ("AWS_ACCESS_KEY_ID", "test"),
        ("AWS_SECRET_ACCESS_KEY", "test"),
        ("AWS_ENDPOINT_URL", &format!("http://{}", server.address)),
        ("AWS_ENDPOINT_URL_CLOUDFORMATION", &stack.address),
    ];
    stack.run_with(&variables, "", &format!("{arguments} --stack shop")).await
}

#[tokio::test]
async fn text_of_a_filter_reaches_a_function_url_without_a_plus_sign() {
    let stack = Stack::with(&[], &[]).await;
    for command in ["jobs", "events"] {
        let queries = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&queries);
        let respond = async move |uri: axum::http::Uri| {
            seen.lock().unwrap().extend(uri.query().map(str::to_owned));
            RESPONSE
        };

        with_lambda(&stack, Router::new().fallback(respond), &format!("{command} --contains a\tb+c")).await;

        let queries = queries.lock().unwrap();
        assert!(queries.iter().any(|query| query.contains("=a%20b%2Bc")), "{queries:?}");
    }
}

#[tokio::test]
async fn throttled_request_is_repeated_and_then_explained() {
    let stack = Stack::with(&[], &[]).await;
    let throttled = async |times: u32, arguments| {
        let calls = Arc::new(AtomicU32::new(0));
        let respond = async move || {
            if calls.fetch_add(1, Ordering::Relaxed) < times {
                Err(StatusCode::TOO_MANY_REQUESTS)
            } else {
                Ok(RESPONSE)
            }
        };
        with_lambda(&stack, Router::new().fallback(respond), arguments).await
    };

    let (brief, status, cancel, smoke) = tokio::join!(
        throttled(1, "status"),
        throttled(9, "status"),
        throttled(9, CANCEL),
        throttled(9, "smoke")
    );

    assert_says(brief, 0, "Using");
    for said in [status, cancel, smoke] {
        assert_says(said, 2, "Lambda throttled the request");
    }
}

#[tokio::test]
async fn smoke_passes_and_warns_only_if_the_accounts_concurrency_is_known_to_be_too_low() {
    let outputs =
        ["RelayFunctionName", "MailConsumerFunctionName", "FaxConsumerFunctionName"].map(|key| (key, "f"));
    let stack = Stack::with(&outputs, &[("MaximumConcurrency", "4")]).await;
    let forbidden_without = |body: Option<String>| get(async || body.ok_or(StatusCode::FORBIDDEN));
    for (limit, of_mapping, text) in [
        (Some(10), None, "Using"),
        (Some(9), None, "warning: this account allows 9 concurrent executions, but the stack needs 10"),
        (
            Some(10),
            Some(50),
            "warning: this account allows 10 concurrent executions, but the stack needs 102",
        ),
        (None, None, "concurrency limit: lambda:GetAccountSettings"),
    ] {
        let account =
            limit.map(|limit| json!({ "AccountLimit": { "UnreservedConcurrentExecutions": limit } }));
        let mappings = of_mapping.map(
            |max| json!({ "EventSourceMappings": [{ "ScalingConfig": { "MaximumConcurrency": max } }] }),
        );
        let lambda = Router::new()
            .route("/2016-08-19/account-settings", forbidden_without(account.map(|body| body.to_string())))
            .route(
                "/2015-03-31/event-source-mappings",
                forbidden_without(mappings.map(|body| body.to_string())),
            )
            .fallback(async || RESPONSE);

        let said = with_lambda(&stack, lambda, "smoke").await;

        assert_eq!(said.1.contains("warning"), text.starts_with("warning"), "{}", said.1);
        assert_says(said, 0, text);
    }
}

#[tokio::test]
async fn smoke_counts_the_receiver_once_for_each_of_its_queues() {
    let stack = Stack::with(&[("ReceiverFunctionName", "f")], &[("MaximumConcurrency", "4")]).await;
    let account = json!({ "AccountLimit": { "UnreservedConcurrentExecutions": 10 } });
    let mapping = json!({ "ScalingConfig": { "MaximumConcurrency": 4 } });
    let mappings = json!({ "EventSourceMappings": [&mapping, &mapping, &mapping] });
    let lambda = Router::new()
        .route("/2016-08-19/account-settings", get(async move || account.to_string()))
        .route("/2015-03-31/event-source-mappings", get(async move || mappings.to_string()))
        .fallback(async || RESPONSE);

    assert_says(with_lambda(&stack, lambda, "smoke").await, 0, "but the stack needs 12");
}

#[tokio::test]
async fn smoke_passes_and_warns_only_if_the_functions_could_exhaust_the_databases_connections() {
    let warning =
        "allows 60 connections, of which other applications currently use 7, but the stack needs up to";
    for (runtime, concurrency, pooler, text) in [
        (
            "provided.al2023",
            "10",
            "",
            format!("{warning} 89 at full load, 80 of them for its consumers. Lower MaximumConcurrency"),
        ),
        ("provided.al2023", "5", "", String::new()),
        ("provided.al2023", "10", "proxy", String::new()),
        ("python3.13", "10", "", String::new()),
        ("python3.13", "12", "", format!("{warning} 57 at full load, 48 of them")),
    ] {
        let outputs = ["MailConsumerFunctionName", "FaxConsumerFunctionName"].map(|key| (key, "f"));
        let stack =
            Stack::with(&outputs, &[("MaximumConcurrency", concurrency), ("PoolerHost", pooler)]).await;
        let lambda = Router::new()
            .route(
                "/2015-03-31/functions/f/configuration",
                get(async move || json!({ "Runtime": runtime }).to_string()),
            )
            .fallback(async || {
                json!({ "allowed": 60, "used_by_others": 7, "job_ids": [], "jobs": [] }).to_string()
            });

        let said = with_lambda(&stack, lambda, "smoke").await;

        assert_eq!(said.1.contains("warning"), !text.is_empty(), "{}", said.1);
        assert_says(said, 0, &text);
    }
}

#[tokio::test]
async fn database_url_says_which_stacks_have_one() {
    let stack = Stack::with(&[], &[("DatabaseSecretArn", "arn")]).await;
    assert_says(stack.run("", "database-url --stack shop").await, 2, "NewDatabase=aurora");
    assert_says(stack.run("", "database-url --database").await, 2, "not --database");
}

#[testkit::test(OwnSchema)]
async fn action_on_a_database_reports_a_wake_up_that_fails(db: PgPool) {
    let url = url_after(&db, "select tailcar_outbox.tailcar_enqueue_job('mail', '{}', 'ada')").await;
    let variables = [("TAILCAR_WAKE_URL", "no URL")];

    let said = Stack::with(&[], &[]).await.run_with(&variables, url, "cancel ada --why unwanted --yes").await;

    assert_says(said, 0, "a wake-up to TAILCAR_WAKE_URL failed");
}
