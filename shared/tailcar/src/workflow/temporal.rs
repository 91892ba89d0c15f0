//! Starts workflows in Temporal, either on your own server or in Temporal Cloud.
//!
//! Temporal recognises a repeated start by its request id, and does not compare the input. So the request id is made from a
//! digest of the input. A start with different input is then a different request, which Temporal refuses.
//!
//! Only one gRPC call is needed, so its messages are declared in `protobuf`. The official client is not used, because it brings
//! in 220 crates and generates its own request id for each start.

use std::error::Error;
use std::time::Duration;

use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use rustls::crypto::ring;
use tonic::body::Body;
use tonic::client::Grpc;
use tonic::metadata::MetadataMap;
use tonic::{Code, Extensions, Request, Status};
use tonic_prost::ProstCodec;

use super::protobuf::{
    Payload, Payloads, StartWorkflowExecutionRequest, StartWorkflowExecutionResponse, TaskQueue,
    WorkflowExecutionAlreadyStartedFailure, WorkflowIdReusePolicy, WorkflowType,
};
use super::{Workflows, conflict};
use crate::Failure;
use crate::fault::FaultPoint;
use crate::job::identity::sha256_hex;

const START: &str = "/temporal.api.workflowservice.v1.WorkflowService/StartWorkflowExecution";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The time limit of one call to Temporal. A start is repeated once after a transport error, and both calls have to fit into the
/// shortest timeout of a Lambda function that runs jobs, which is 6 s (`template.yaml`).
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// The prefix of Tailcar's request ids. It tells them from the ids that Temporal generates when a workflow continues as a new
/// run.
const REQUEST: &str = "tailcar-";

/// Says which Temporal server to connect to, and which type of workflow to start there.
#[derive(Clone)]
pub struct TemporalSettings {
    /// The server's URL, such as `https://eu-central-1.aws.api.temporal.io:7233`, or `http://…` for a server without TLS.
    pub address: String,
    /// The namespace in which the workflows run, such as `default`.
    pub namespace: String,
    /// The API key, which Temporal Cloud requires.
    pub api_key: Option<String>,
    /// The name under which your Temporal workers have registered the workflow.
    pub workflow_type: String,
    /// The task queue of the Temporal workers that run this type of workflow.
    pub task_queue: String,
}

/// Starts workflows of one type in Temporal. The identifier of a run is `WORKFLOW_ID/RUN_ID`, as in the URLs of Temporal's web
/// UI.
pub struct Temporal {
    server: Grpc<Client<HttpsConnector<HttpConnector>, Body>>,
    headers: MetadataMap,
    settings: TemporalSettings,
}

impl Temporal {
    /// Creates a client, which does not connect until the first workflow is started.
    pub fn new(settings: TemporalSettings) -> Result<Self, Box<dyn Error + Send + Sync>> {
        let address = &settings.address;
        if !address.starts_with("http://") && !address.starts_with("https://") {
            return Err(format!("Temporal address {address:?} must start with https:// or http://").into());
        }
        // Temporal would reject each start as invalid, which makes its job dead.
        if [&settings.namespace, &settings.workflow_type, &settings.task_queue]
            .iter()
            .any(|name| name.is_empty())
        {
            return Err("Temporal's namespace, workflow type and task queue must not be empty".into());
        }
        let mut headers = MetadataMap::new();
        headers.insert("temporal-namespace", settings.namespace.parse()?);
        if let Some(key) = &settings.api_key {
            headers.insert("authorization", format!("Bearer {key}").parse()?);
        }
        Ok(Self { server: Grpc::with_origin(client()?, address.parse()?), headers, settings })
    }

    fn request(&self, id: &str, input: &str) -> StartWorkflowExecutionRequest {
        let TemporalSettings { namespace, workflow_type, task_queue, .. } = &self.settings;
        let json =
            Payload { metadata: [("encoding".into(), "json/plain".into())].into(), data: input.into() };
        StartWorkflowExecutionRequest {
            namespace: namespace.clone(),
            workflow_id: id.to_owned(),
            workflow_type: Some(WorkflowType { name: workflow_type.clone() }),
            task_queue: Some(TaskQueue { name: task_queue.clone() }),
            input: Some(Payloads { payloads: vec![json] }),
            request_id: format!("{REQUEST}{}", sha256_hex(input.as_bytes())),
            workflow_id_reuse_policy: WorkflowIdReusePolicy::RejectDuplicate.into(),
        }
    }

    async fn call(
        &self,
        request: &StartWorkflowExecutionRequest,
    ) -> Result<StartWorkflowExecutionResponse, Status> {
        let request = Request::from_parts(self.headers.clone(), Extensions::default(), request.clone());
        let mut server = self.server.clone();
        let call = async {
            server.ready().await.map_err(|error| Status::from_error(error.into()))?;
            let path = START.parse().map_err(|_| Status::internal(START))?;
            server.unary(request, path, ProstCodec::default()).await
        };
        let started = tokio::time::timeout(CALL_TIMEOUT, call).fault_point("temporal::start_workflow").await;
        Ok(started.map_err(|late| Status::from_error(late.into()))??.into_inner())
    }
}

fn client() -> Result<Client<HttpsConnector<HttpConnector>, Body>, Box<dyn Error + Send + Sync>> {
    let mut connector = HttpConnector::new();
    connector.enforce_http(false);
    connector.set_connect_timeout(Some(CONNECT_TIMEOUT));
    #[allow(
        deprecated,
        reason = "for its lack of post-quantum algorithms, but the AWS SDK and sqlx use it too"
    )]
    let tls = HttpsConnectorBuilder::new().with_provider_and_native_roots(ring::default_provider())?;
    let connector = tls.https_or_http().enable_http2().wrap_connector(connector);
    Ok(Client::builder(TokioExecutor::new()).http2_only(true).build(connector))
}

impl Workflows for Temporal {
    async fn start(&self, id: &str, input: &str) -> Result<String, Failure> {
        let request = self.request(id, input);
        let mut started = self.call(&request).await;
        // After a transport error, try once more: Lambda may have frozen this process for so long that the connection is gone.
        // Repeating a start is harmless.
        if started.as_ref().is_err_and(|status| status.source().is_some()) {
            started = self.call(&request).await;
        }
        match started {
            Ok(started) => Ok(run(id, &started.run_id)),
            Err(status) if status.code() == Code::AlreadyExists => known(id, status),
            // Only refused input is the job's own fault. Any other error would affect all jobs alike, so it becomes
            // `Failure::busy`, which pauses all jobs of the same destination.
            Err(status) if status.code() == Code::InvalidArgument => {
                Err(Failure::permanent("WORKFLOW_REFUSED", status))
            }
            Err(status) => Err(Failure::busy(None, status)),
        }
    }
}

fn run(id: &str, run_id: &str) -> String {
    format!("{id}/{run_id}")
}

/// Interprets the error `AlreadyExists`, which means that a different request has started the workflow. The error's details name
/// that request and the run.
///
/// Tailcar makes its request ids from a digest of the input. So if that request was Tailcar's too, its input was different, which
/// is a conflict.
fn known(id: &str, status: Status) -> Result<String, Failure> {
    match WorkflowExecutionAlreadyStartedFailure::find(status.details()) {
        Some(started) if started.start_request_id.starts_with(REQUEST) => Err(conflict(id)),
        // The request id is not Tailcar's, so this is taken to be our workflow, which has continued as a new run.
        Some(started) if !started.run_id.is_empty() => Ok(run(id, &started.run_id)),
        // Without details it is unknown whether the workflow is ours. A conflict would be unsafe to report, because a job that
        // has died of one gets a new workflow id when an operator runs it again, and so would start a second workflow.
        _ => Err(Failure::transient(status)),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    /// A `google.rpc.Status` as it is on the wire. Another detail comes first, and the failure begins with a field
    /// that this release does not know.
    fn already_started(request_id: &[u8; 9]) -> Status {
        let details: [&[u8]; 5] = [
            b"\x08\x06\x1a\x07\x0a\x05other",
            b"\x1a\x71\x0a\x57type.googleapis.com/temporal.api.errordetails.v1.WorkflowExecutionAlreadyStartedFailure",
            b"\x12\x16\x80\x01\x0a\x0a\x09",
            request_id,
            b"\x12\x06second",
        ];
        Status::with_details(Code::AlreadyExists, "", details.concat().into())
    }

    #[test]
    fn workflow_that_has_continued_as_a_new_run_is_still_ours() {
        assert_eq!(known("a-0", already_started(b"generated")).unwrap(), "a-0/second");
        assert_matches!(known("a-0", already_started(b"tailcar-1")), Err(Failure::Permanent { .. }));
    }

    #[test]
    fn workflow_is_no_conflict_when_the_details_are_missing_or_cut_off() {
        let whole = already_started(b"generated");
        for length in 0..whole.details().len() {
            let cut =
                Status::with_details(Code::AlreadyExists, "", whole.details()[..length].to_vec().into());
            assert_matches!(known("a-0", cut), Err(Failure::Transient(_)), "{length}");
        }
    }
}
