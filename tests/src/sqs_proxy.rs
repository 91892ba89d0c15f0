//! A proxy in front of the SQS-protocol server that simulates failures.
//!
//! Only `SendMessageBatch` and `ChangeMessageVisibilityBatch` fail, as the current [`SqsFault`] says. Only the
//! JSON protocol of current SDKs is supported.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::http::header::{AUTHORIZATION, CONNECTION, CONTENT_LENGTH};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use futures::stream;
use serde_json::{Value, json};
use testkit::http::Server;

use crate::Result;

/// The affected calls, of the relay, the consumers and the dead-letter function.
const CALLS: [&str; 2] = [".SendMessageBatch", ".ChangeMessageVisibilityBatch"];

/// What happens to a call. The descriptions are for sending, but apply to changes of visibility too.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SqsFault {
    #[default]
    None,
    /// Returns `RequestThrottled` and sends nothing.
    Throttle,
    /// Returns a server error and sends nothing.
    ServerError,
    /// Sends every second entry and reports the others as failed. Alternates between even and odd positions,
    /// so that calls with a single entry are affected too.
    PartialFailure,
    /// Sends every second entry too, but does not mention the others in the response.
    Forget,
    /// Sends everything twice.
    Twice,
    /// Sends everything but returns no response.
    LoseAnswer,
    /// Sends everything after a delay.
    Delay(Duration),
}

pub struct SqsProxy {
    shared: Arc<Shared>,
    server: Server,
}

struct Shared {
    upstream: String,
    client: reqwest::Client,
    now: Mutex<(SqsFault, u64)>,
}

impl SqsProxy {
    /// Starts a proxy for `upstream`, a URL without a path, on a free loopback port.
    pub async fn start(upstream: &str) -> Result<Self> {
        let client = tailcar::lambda::http::client().no_proxy().build()?;
        let upstream = upstream.trim_end_matches('/').to_owned();
        let shared = Arc::new(Shared { upstream, client, now: Mutex::default() });
        let routes = Router::new().route("/", post(serve)).with_state(Arc::clone(&shared));
        Ok(Self { shared, server: Server::start(routes).await })
    }

    /// The value for `AWS_ENDPOINT_URL_SQS`.
    pub fn url(&self) -> String {
        self.server.url()
    }

    pub fn set(&self, fault: SqsFault) {
        self.shared.now().0 = fault;
    }

    /// How many calls had a fault.
    pub fn disturbed(&self) -> u64 {
        self.shared.now().1
    }
}

struct Request {
    headers: HeaderMap,
    body: String,
}

type Answer = (StatusCode, String);

async fn serve(State(shared): State<Arc<Shared>>, headers: HeaderMap, body: String) -> Response {
    // In a task of its own, so that a delayed call still arrives after its sender has died.
    match tokio::spawn(async move { shared.answer(Request { headers, body }).await }).await {
        Ok(Ok(Some(answer))) => answer.into_response(),
        // A body that fails at once closes the connection before the head is sent.
        _ => Body::from_stream(stream::iter([Err::<String, _>("no response")])).into_response(),
    }
}

impl Shared {
    fn now(&self) -> std::sync::MutexGuard<'_, (SqsFault, u64)> {
        self.now.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The fault for `request`, and how many calls had one before.
    fn fault_for(&self, request: &Request) -> (SqsFault, u64) {
        let target =
            request.headers.get("x-amz-target").and_then(|target| target.to_str().ok()).unwrap_or_default();
        let mut now = self.now();
        let fault = if CALLS.iter().any(|call| target.ends_with(call)) { now.0 } else { SqsFault::None };
        let before = now.1;
        now.1 += u64::from(fault != SqsFault::None);
        (fault, before)
    }

    /// The response; `None` closes the connection.
    async fn answer(&self, request: Request) -> Result<Option<Answer>> {
        let (fault, before) = self.fault_for(&request);
        match fault {
            SqsFault::None => self.pass(&request, None).await.map(Some),
            SqsFault::Throttle => {
                Ok(Some(error(StatusCode::BAD_REQUEST, "com.amazonaws.sqs#RequestThrottled")))
            }
            SqsFault::ServerError => {
                Ok(Some(error(StatusCode::SERVICE_UNAVAILABLE, "com.amazonaws.sqs#ServiceUnavailable")))
            }
            SqsFault::PartialFailure => self.half(&request, before, true).await.map(Some),
            SqsFault::Forget => self.half(&request, before, false).await.map(Some),
            SqsFault::Twice => {
                self.pass(&request, None).await?;
                self.pass(&request, None).await.map(Some)
            }
            SqsFault::LoseAnswer => self.pass(&request, None).await.map(|_| None),
            SqsFault::Delay(delay) => {
                tokio::time::sleep(delay).await;
                self.pass(&request, None).await.map(Some)
            }
        }
    }

    /// Forwards a request, with a new body if there is one, and returns the server's response.
    ///
    /// Keeps the Host header, since it is signed. A new body makes the signature wrong, so the request then
    /// uses the account's key, whose signature the server does not check.
    async fn pass(&self, request: &Request, body: Option<String>) -> Result<Answer> {
        let mut headers = request.headers.clone();
        headers.remove(CONTENT_LENGTH);
        headers.remove(CONNECTION);
        if body.is_some()
            && let Some(authorization) = headers.get_mut(AUTHORIZATION)
        {
            *authorization = of_the_account(authorization.to_str()?)?.parse()?;
        }
        let body = body.unwrap_or_else(|| request.body.clone());
        let answer = self.client.post(&self.upstream).headers(headers).body(body).send().await?;
        Ok((answer.status(), answer.text().await?))
    }

    /// Sends every second entry. Reports the others as failed or does not mention them.
    async fn half(&self, request: &Request, before: u64, name_the_rest: bool) -> Result<Answer> {
        let mut body: Value = request.body.parse()?;
        let Some(entries) = body["Entries"].as_array_mut() else { return self.pass(request, None).await };
        let first = usize::from(before % 2 == 1);
        let (kept, left): (Vec<_>, Vec<_>) =
            entries.drain(..).enumerate().partition(|(position, _)| position % 2 == first);
        *entries = kept.into_iter().map(|(_, entry)| entry).collect();
        let mut answer = json!({ "Successful": [] });
        // SQS refuses an empty batch as a whole.
        if !entries.is_empty() {
            let (_, passed) = self.pass(request, Some(body.to_string())).await?;
            answer = passed.parse()?;
        }
        if name_the_rest {
            let refused = answer["Failed"].as_array().cloned().unwrap_or_default();
            let failed = left.iter().map(|(_, entry)| failed(&entry["Id"]));
            answer["Failed"] = refused.into_iter().chain(failed).collect();
        }
        Ok((StatusCode::OK, answer.to_string()))
    }
}

/// Replaces the key in an `Authorization` header with the account's own.
fn of_the_account(authorization: &str) -> Result<String> {
    const KEY: &str = "Credential=";
    let (scheme, rest) = authorization.split_once(KEY).ok_or("an unsigned request")?;
    let (_, scope) = rest.split_once('/').ok_or("a key without a scope")?;
    Ok(format!("{scheme}{KEY}{}/{scope}", std::env::var("AWS_ACCESS_KEY_ID")?))
}

fn failed(id: &Value) -> Value {
    json!({ "Id": id, "Code": "InternalError", "SenderFault": false, "Message": "on purpose" })
}

fn error(status: StatusCode, code: &str) -> Answer {
    (status, json!({ "__type": code, "message": "on purpose" }).to_string())
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;
    use tokio::time::{sleep, timeout};

    use super::*;

    /// Sends a call, and abandons it once the proxy has it if it `dies`. Returns whether a response came, and what arrived.
    async fn call(fault: SqsFault, dies: bool) -> (bool, String) {
        let (arrive, mut arrived) = mpsc::unbounded_channel();
        let sqs =
            Server::start(Router::new().fallback(async move |body: String| arrive.send(body).unwrap())).await;
        let proxy = SqsProxy::start(&sqs.url()).await.unwrap();
        proxy.set(fault);
        let request = proxy.shared.client.post(proxy.url()).header("x-amz-target", CALLS[0]).body("entries");
        let received = async {
            while proxy.disturbed() == 0 {
                sleep(Duration::from_millis(1)).await;
            }
        };
        let is_answered = tokio::select! {
            response = request.send() => response.is_ok(),
            () = received, if dies => false,
        };
        (is_answered, timeout(Duration::from_secs(20), arrived.recv()).await.unwrap().unwrap())
    }

    #[tokio::test]
    async fn call_whose_answer_is_lost_arrives_and_gets_not_even_a_status() {
        assert_eq!(call(SqsFault::None, false).await, (true, "entries".to_owned()));
        assert_eq!(call(SqsFault::LoseAnswer, false).await, (false, "entries".to_owned()));
    }

    #[tokio::test]
    async fn delayed_call_arrives_after_its_sender_has_died() {
        assert_eq!(
            call(SqsFault::Delay(Duration::from_millis(300)), true).await,
            (false, "entries".to_owned())
        );
    }
}
