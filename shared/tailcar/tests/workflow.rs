//! What both services do with repeated starts. `make test-e2e ONLY=features` runs it with a real Temporal server and the emulator's
//! Step Functions; `make faults` kills a starter between its steps.

#![allow(clippy::unwrap_used, reason = "a test that cannot continue has failed")]

use std::time::Duration;

use aws_sdk_sfn::Client;
use aws_sdk_sfn::types::StateMachineType;
use serde_json::json;
use tailcar::lambda::aws;
use tailcar::workflow::{StepFunctions, Temporal, TemporalSettings, Workflows};
use tailcar::{DeadReason, Failure};
use testkit::wire::{Response, serve};
use uuid::Uuid;

/// It waits, so that its runs are still there when the next one is asked for.
const DEFINITION: &str =
    r#"{"StartAt": "Wait", "States": {"Wait": {"Type": "Wait", "Seconds": 60, "End": true}}}"#;

async fn assert_repeated_starts_are_one_run(service: impl Workflows) {
    let (id, input) = (Uuid::new_v4().to_string(), r#"{"pages": 12}"#);
    let run = service.start(&id, input).await.unwrap();

    assert_eq!(service.start(&id, input).await.unwrap(), run);
    assert_ne!(service.start(&format!("{id}-1"), input).await.unwrap(), run);
    let refused = service.start(&id, r#"{"pages": 13}"#).await.unwrap_err();
    assert!(
        matches!(refused, Failure::Permanent { reason: DeadReason::Handler("WORKFLOW_CONFLICT"), .. }),
        "{refused:?}"
    );
}

async fn state_machine(kind: StateMachineType) -> Result<StepFunctions, String> {
    std::env::var_os("AWS_ENDPOINT_URL").expect("run it with `make test-e2e ONLY=features`");
    let aws = aws::load().await;
    let create = Client::new(&aws).create_state_machine().name(Uuid::new_v4().to_string()).r#type(kind);
    let arn = create.definition(DEFINITION).role_arn("").send().await.unwrap().state_machine_arn;
    StepFunctions::new(&aws, &arn).await.map_err(|error| error.to_string())
}

fn settings(address: &str, namespace: &str) -> TemporalSettings {
    TemporalSettings {
        address: address.to_owned(),
        namespace: namespace.to_owned(),
        api_key: None,
        workflow_type: "Review".to_owned(),
        task_queue: "reviews".to_owned(),
    }
}

fn temporal(address: &str, namespace: &str) -> Temporal {
    Temporal::new(settings(address, namespace)).unwrap()
}

#[tokio::test]
async fn empty_name_is_refused_before_any_job_can_die_of_it() {
    let whole = settings("http://127.0.0.1:1", "default");
    for lacking in [
        TemporalSettings { namespace: String::new(), ..whole.clone() },
        TemporalSettings { workflow_type: String::new(), ..whole.clone() },
        TemporalSettings { task_queue: String::new(), ..whole.clone() },
    ] {
        assert!(Temporal::new(lacking).is_err_and(|error| error.to_string().contains("must not be empty")));
    }
    assert!(Temporal::new(whole).is_ok());
}

fn server() -> String {
    std::env::var("TEMPORAL_ADDRESS").expect("run it with `make test-e2e ONLY=features`")
}

#[tokio::test]
async fn workflow_that_is_started_again_runs_once_in_step_functions() {
    assert_repeated_starts_are_one_run(state_machine(StateMachineType::Standard).await.unwrap()).await;
}

#[tokio::test]
async fn workflow_that_is_started_again_runs_once_in_temporal() {
    assert_repeated_starts_are_one_run(temporal(&server(), "default")).await;
}

#[tokio::test]
async fn express_state_machine_is_refused_before_it_runs_a_workflow() {
    let refused = state_machine(StateMachineType::Express).await.unwrap_err();
    assert!(refused.ends_with("must be of type STANDARD, not EXPRESS"), "{refused}");
}

#[tokio::test]
async fn workflows_wait_while_their_namespace_or_the_server_is_gone() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    // Bound but not listening: it refuses connections, and nobody else can have the port.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    for (address, namespace, why) in [
        (format!("http://{}", silent.local_addr().unwrap()), "default", "deadline has elapsed"),
        (server(), "nowhere", "Namespace nowhere is not found"),
        (format!("http://{}", closed.local_addr().unwrap()), "default", "Connection refused"),
    ] {
        let temporal = temporal(&address, namespace);
        // The shortest timeout of a consumer in `template.yaml`.
        let started = tokio::time::timeout(Duration::from_secs(6), temporal.start("id", "{}"));
        let failure = started.await.expect("the function would be killed first").unwrap_err();
        let Failure::Busy { source, .. } = failure else { panic!("{failure:?}") };
        assert!(source.to_string().contains(why), "{source}");
    }
}

#[tokio::test]
async fn workflow_with_too_long_an_input_is_refused() {
    let long = format!(r#"{{"text": "{}"}}"#, "a".repeat(3 << 20));
    let refused = temporal(&server(), "default").start(&Uuid::new_v4().to_string(), &long).await.unwrap_err();
    assert!(
        matches!(refused, Failure::Permanent { reason: DeadReason::Handler("WORKFLOW_REFUSED"), .. }),
        "{refused:?}"
    );
}

/// Starts a workflow in a Step Functions that refuses it with `shape`, and has an ended execution with the input `{}`.
async fn start_refused_with(shape: &'static str, input: &str) -> Result<String, Failure> {
    let aws = serve(move |operation, request| match operation {
        "DescribeStateMachine" => Response::new(200, &json!({ "type": "STANDARD" })),
        "DescribeExecution" => Response::new(
            200,
            &json!({ "executionArn": request["executionArn"], "status": "SUCCEEDED", "input": "{}" }),
        ),
        _ => Response::error(400, &format!("com.amazonaws.sfn#{shape}")),
    });
    let alias = "arn:aws:states:us-east-1:1:stateMachine:review:live";
    StepFunctions::new(&aws, alias).await.unwrap().start("id", input).await
}

#[tokio::test]
async fn workflow_that_has_ended_in_step_functions_is_still_the_jobs_run() {
    let run = start_refused_with("ExecutionAlreadyExists", "{}").await.unwrap();
    assert_eq!(run, "arn:aws:states:us-east-1:1:execution:review:id");
}

#[tokio::test]
async fn only_errors_about_the_workflows_own_input_end_its_job_in_step_functions() {
    for (shape, expected) in [
        ("ExecutionAlreadyExists", Some("WORKFLOW_CONFLICT")),
        ("InvalidExecutionInput", Some("WORKFLOW_REFUSED")),
        ("ValidationException", Some("WORKFLOW_REFUSED")),
        ("AccessDeniedException", None),
        ("ExecutionLimitExceeded", None),
        ("InvalidArn", None),
        ("InvalidName", None),
        ("KmsAccessDeniedException", None),
        ("KmsInvalidStateException", None),
        ("KmsThrottlingException", None),
        ("StateMachineDeleting", None),
        ("StateMachineDoesNotExist", None),
        ("ThrottlingException", None),
    ] {
        match start_refused_with(shape, r#"{"pages": 1}"#).await.unwrap_err() {
            Failure::Permanent { reason, .. } => assert_eq!(Some(reason.as_str()), expected, "{shape}"),
            Failure::Busy { .. } => assert_eq!(None, expected, "{shape}"),
            other => panic!("{shape}: {other:?}"),
        }
    }
}
