//! The messages of Temporal's API (`temporal.api.*.v1`) that are needed to start a workflow. Each has only the fields that
//! Tailcar uses.

use std::collections::BTreeMap;

use prost::{Enumeration, Message};

#[derive(Clone, Message)]
pub struct StartWorkflowExecutionRequest {
    #[prost(string, tag = "1")]
    pub namespace: String,
    #[prost(string, tag = "2")]
    pub workflow_id: String,
    #[prost(message, optional, tag = "3")]
    pub workflow_type: Option<WorkflowType>,
    #[prost(message, optional, tag = "4")]
    pub task_queue: Option<TaskQueue>,
    #[prost(message, optional, tag = "5")]
    pub input: Option<Payloads>,
    #[prost(string, tag = "10")]
    pub request_id: String,
    #[prost(enumeration = "WorkflowIdReusePolicy", tag = "11")]
    pub workflow_id_reuse_policy: i32,
}

#[derive(Clone, Message)]
pub struct WorkflowType {
    #[prost(string, tag = "1")]
    pub name: String,
}

#[derive(Clone, Message)]
pub struct TaskQueue {
    #[prost(string, tag = "1")]
    pub name: String,
}

#[derive(Clone, Message)]
pub struct Payloads {
    #[prost(message, repeated, tag = "1")]
    pub payloads: Vec<Payload>,
}

#[derive(Clone, Message)]
pub struct Payload {
    #[prost(btree_map = "string, bytes", tag = "1")]
    pub metadata: BTreeMap<String, Vec<u8>>,
    #[prost(bytes = "vec", tag = "2")]
    pub data: Vec<u8>,
}

#[derive(Clone, Copy, Debug, Enumeration)]
pub enum WorkflowIdReusePolicy {
    Unspecified = 0,
    /// Temporal refuses to use a workflow id again, even after its workflow has ended.
    RejectDuplicate = 3,
}

#[derive(Message)]
pub struct StartWorkflowExecutionResponse {
    #[prost(string, tag = "1")]
    pub run_id: String,
}

#[derive(Message)]
pub struct WorkflowExecutionAlreadyStartedFailure {
    #[prost(string, tag = "1")]
    pub start_request_id: String,
    #[prost(string, tag = "2")]
    pub run_id: String,
}

impl WorkflowExecutionAlreadyStartedFailure {
    const TYPE: &str = "/temporal.api.errordetails.v1.WorkflowExecutionAlreadyStartedFailure";

    /// Finds and decodes this message among the details of a gRPC error.
    pub fn find(details: &[u8]) -> Option<Self> {
        let details = Status::decode(details).ok()?.details;
        let detail = details.iter().find(|detail| detail.type_url.ends_with(Self::TYPE))?;
        Self::decode(detail.value.as_slice()).ok()
    }
}

/// `google.rpc.Status`
#[derive(Message)]
struct Status {
    #[prost(message, repeated, tag = "3")]
    details: Vec<Any>,
}

/// `google.protobuf.Any`
#[derive(Message)]
struct Any {
    #[prost(string, tag = "1")]
    type_url: String,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}
