//! The Lambda runtime API for one sandbox.
//!
//! Passes one event at a time to the function and returns its response to the caller. It does not know
//! whether the function is alive, so a waiting caller must watch the process too.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::Router;
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use serde_json::Value;
use tokio::sync::{Mutex, mpsc, oneshot};
use uuid::Uuid;

use crate::http::Server;

/// The function's response or error.
pub type Answer = Result<Value, Value>;

pub struct RuntimeApi {
    offers: mpsc::UnboundedSender<Invocation>,
    server: Server,
}

impl RuntimeApi {
    pub async fn start() -> Self {
        let (offers, offered) = mpsc::unbounded_channel();
        Self { offers, server: Server::start(Invocations { offered, running: None }.routes()).await }
    }

    /// The variables with which Lambda starts `function`.
    pub fn environment(&self, function: &str) -> [(&'static str, String); 4] {
        [
            ("AWS_LAMBDA_RUNTIME_API", self.server.address.to_string()),
            ("AWS_LAMBDA_FUNCTION_NAME", function.to_owned()),
            ("AWS_LAMBDA_FUNCTION_MEMORY_SIZE", "512".to_owned()),
            ("AWS_LAMBDA_FUNCTION_VERSION", "1".to_owned()),
        ]
    }

    /// Passes `event` to the function. The receiver gets the response, if there is one.
    pub fn offer(&self, event: Value, timeout: Duration) -> oneshot::Receiver<Answer> {
        let (caller, answer) = oneshot::channel();
        let (id, deadline) = (Uuid::new_v4().to_string(), SystemTime::now() + timeout);
        self.offers.send(Invocation { id, event, deadline, caller }).unwrap();
        answer
    }
}

struct Invocation {
    id: String,
    event: Value,
    deadline: SystemTime,
    caller: oneshot::Sender<Answer>,
}

struct Invocations {
    offered: mpsc::UnboundedReceiver<Invocation>,
    running: Option<Invocation>,
}

impl Invocations {
    fn routes(self) -> Router {
        let shared = Arc::new(Mutex::new(self));
        Router::new()
            .fallback(async move |uri: Uri, body: String| shared.lock().await.serve(uri.path(), body).await)
    }

    async fn serve(&mut self, path: &str, body: String) -> Response {
        let body = body.parse().unwrap_or(Value::String(body));
        let path: Vec<_> = path.split("/2018-06-01/runtime/").last().unwrap().split('/').collect();
        let status = match path[..] {
            ["invocation", "next"] => return self.next().await,
            ["invocation", id, "response"] => self.end(id, Ok(body)),
            ["invocation", id, "error"] => self.end(id, Err(body)),
            ["init", "error"] => StatusCode::ACCEPTED,
            _ => StatusCode::NOT_FOUND,
        };
        status.into_response()
    }

    async fn next(&mut self) -> Response {
        self.running = self.offered.recv().await;
        let Some(Invocation { id, event, deadline, .. }) = &self.running else {
            return StatusCode::SERVICE_UNAVAILABLE.into_response();
        };
        let deadline_ms = deadline.duration_since(UNIX_EPOCH).unwrap().as_millis().to_string();
        let headers = [
            ("lambda-runtime-aws-request-id", id.as_str()),
            ("lambda-runtime-deadline-ms", &deadline_ms),
            ("lambda-runtime-invoked-function-arn", "arn:aws:lambda:us-east-1:000000000000:function:f"),
            (
                "lambda-runtime-trace-id",
                "Root=1-5759e988-bd862e3fe1be46a994272793;Sampled=0;Lineage=1:a87bd80c:0",
            ),
        ];
        (headers, event.to_string()).into_response()
    }

    fn end(&mut self, id: &str, answer: Answer) -> StatusCode {
        let Some(invocation) = self.running.take_if(|running| running.id == id) else {
            return StatusCode::BAD_REQUEST;
        };
        // After a timeout nobody waits for it.
        let _ = invocation.caller.send(answer);
        StatusCode::ACCEPTED
    }
}
