//! Calls a Lambda function of a deployed pipeline: at its function URL, or through Lambda's API in a region that has no such
//! URLs.

use std::collections::HashMap;
use std::time::Duration;

use axum::http;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use reqwest::{Method, Response, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};
use url::Url;

use crate::Error;
use crate::concurrency::REMEDY;
use crate::signed::{Client, Request};

/// The pause before each try of a request that Lambda throttles. Lambda has not run such a request, so even
/// one that changes something is safe to repeat.
const PAUSES: [Duration; 3] = [Duration::ZERO, Duration::from_millis(500), Duration::from_millis(1_500)];

pub enum Function {
    AtUrl(Client),
    Invoked { lambda: Client, name: String },
}

impl Function {
    /// Sends an HTTP request to the function.
    ///
    /// `caller` is the identity for the audit log. It is passed only in a direct invocation, since a function
    /// URL takes the identity from the request's signature.
    pub async fn send(
        &self,
        method: Method,
        request: Request<'_>,
        caller: Option<&str>,
    ) -> Result<Response, Error> {
        match self {
            Self::AtUrl(client) => send_unless_throttled(client, method, request).await,
            Self::Invoked { lambda, name } => {
                let response = invoke(lambda, name, &url_event(&method, request, caller)?).await?;
                if !response.status().is_success() {
                    return Ok(response);
                }
                serde_json::from_str::<UrlResponse>(&response.text().await?)?.into_response()
            }
        }
    }
}

/// Invokes the function `name` through Lambda's API. If the function fails, the response has status 502, as
/// it would from a function URL.
pub async fn invoke(lambda: &Client, name: &str, event: &Value) -> Result<Response, Error> {
    let path = &format!("/2015-03-31/functions/{name}/invocations");
    let headers = &[("content-type", "application/json")];
    let request = Request { service: "lambda", path, headers, body: &event.to_string() };
    let response = send_unless_throttled(lambda, Method::POST, request).await?;
    if !response.headers().contains_key("x-amz-function-error") {
        return Ok(response);
    }
    let failure =
        http::Response::builder().status(StatusCode::BAD_GATEWAY).header("content-type", "application/json");
    Ok(failure.body(response.bytes().await?)?.into())
}

async fn send_unless_throttled(
    client: &Client,
    method: Method,
    request: Request<'_>,
) -> Result<Response, Error> {
    for pause in PAUSES {
        tokio::time::sleep(pause).await;
        let response = client.send(method.clone(), request).await?;
        if response.status() != StatusCode::TOO_MANY_REQUESTS {
            return Ok(response);
        }
    }
    Err(format!(
        "Lambda throttled the request and did not run it: the account or the function has no concurrency left. \
         If this persists, {REMEDY}"
    )
    .into())
}

/// Builds the event that a function URL would make of the request, in payload format 2.0.
fn url_event(method: &Method, request: Request<'_>, caller: Option<&str>) -> Result<Value, Error> {
    let url = Url::parse(&format!("https://localhost{}", request.path))?;
    let headers: HashMap<_, _> = request.headers.iter().copied().chain([("host", "localhost")]).collect();
    Ok(json!({
        "version": "2.0",
        "routeKey": "$default",
        "rawPath": url.path(),
        "rawQueryString": url.query().unwrap_or_default(),
        "headers": headers,
        "requestContext": {
            "http": { "method": method.as_str(), "path": url.path() },
            "stage": "$default",
            "timeEpoch": 0,
            "authorizer": { "iam": { "userArn": caller } },
        },
        "body": request.body,
        "isBase64Encoded": false,
    }))
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct UrlResponse {
    status_code: u16,
    #[serde(default)]
    headers: HashMap<String, String>,
    body: Option<String>,
    #[serde(default)]
    is_base64_encoded: bool,
}

impl UrlResponse {
    fn into_response(self) -> Result<Response, Error> {
        let body = self.body.unwrap_or_default();
        let body = if self.is_base64_encoded { BASE64_STANDARD.decode(body)? } else { body.into_bytes() };
        let mut response = http::Response::builder().status(self.status_code).body(body)?;
        *response.headers_mut() = (&self.headers).try_into()?;
        Ok(response.into())
    }
}
