//! Posts a message to a chat's webhook, and says whether a failure may pass.
//!
//! The URL is a secret. No error has it, nor the response's body, in which a server may repeat it.

use std::time::Duration;

use reqwest::header::{CONTENT_TYPE, RETRY_AFTER};
use reqwest::redirect::Policy;
use reqwest::{Client, Response, StatusCode, Url};
use tailcar::fault::FaultPoint;
use tailcar::lambda::telemetry::Chain;
use tailcar::{Failure, JobId};

use super::format;
use super::message::Message;
use crate::config::Key;
use crate::input::sources::{retry_after, secret};

/// Short, since explain jobs share the consumer.
const TIMEOUT: Duration = Duration::from_secs(10);
/// A longer `Retry-After` may be in milliseconds, as in the version of Discord's API that its webhook URLs default to.
const WAIT_TRUSTED: Duration = Duration::from_secs(30);
const WAIT_MAX: Duration = Duration::from_mins(5);
/// Discord refuses clients that send none.
const USER_AGENT: &str = concat!("tailcar/", env!("CARGO_PKG_VERSION"));

#[derive(Debug)]
pub(super) struct Webhook {
    /// Read for each notice, so that those that wait go to a corrected URL.
    url: Key,
    client: Client,
}

impl Webhook {
    pub(super) fn new(url: Key) -> Result<Self, reqwest::Error> {
        // Slack redirects a wrong URL to a page with status 200.
        let client = tailcar::lambda::http::client().redirect(Policy::none());
        Ok(Self { url, client: client.timeout(TIMEOUT).user_agent(USER_AGENT).build()? })
    }

    /// `deferrals` is how often the job has been snoozed.
    pub(super) async fn post(&self, message: &Message, id: &JobId, deferrals: u32) -> Result<(), Failure> {
        self.post_to(address(&self.url).await.map_err(Failure::transient)?, message, id, deferrals).await
    }

    pub(super) async fn post_to(
        &self,
        url: Url,
        message: &Message,
        id: &JobId,
        deferrals: u32,
    ) -> Result<(), Failure> {
        let (content_type, body) = format::body(&url, message);
        let request =
            self.client.post(url).header(CONTENT_TYPE, content_type).header("idempotency-key", id.as_str());
        match request.body(body).send().fault_point("webhook::post").await {
            Ok(response) => check(&response, deferrals),
            Err(error) => {
                Err(Failure::transient(format!("cannot reach the webhook: {}", Chain(&error.without_url()))))
            }
        }
    }
}

/// The URL at `place`.
pub(super) async fn address(place: &Key) -> Result<Url, String> {
    let text = secret(place).await.map_err(|error| format!("the webhook has no URL: {}", Chain(&*error)))?;
    let name = place.name();
    let url = Url::parse(&text).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
    url.ok_or_else(|| format!("the webhook URL in {name} is not an http:// or https:// URL"))
}

/// Never `busy`, which would pause the explanations too.
fn check(response: &Response, deferrals: u32) -> Result<(), Failure> {
    let wait =
        response.headers().get(RETRY_AFTER).and_then(|wait| retry_after(wait.to_str().ok()?)?.to_std().ok());
    match (response.status(), wait) {
        (status, _) if status.is_success() => Ok(()),
        (StatusCode::TOO_MANY_REQUESTS, Some(wait)) => {
            Err(Failure::later(Some(snooze(wait, deferrals)), "the webhook is rate limiting requests"))
        }
        // These last in Slack and Discord, and Discord restricts a client that repeats them.
        (status, _) if matches!(status.as_u16(), 400 | 401 | 403 | 404 | 410) => Err(Failure::permanent(
            "WEBHOOK_REFUSED",
            format!("the webhook returned status {status}; check its URL and channel"),
        )),
        (status, _) if matches!(status.as_u16(), 300..=410) => {
            Err(Failure::transient(format!("the webhook returned status {status}; check its URL")))
        }
        (status, _) => Err(Failure::transient(format!("the webhook returned status {status}"))),
    }
}

/// A long wait is believed only as far as the refusals repeat: 2 s at first, then twice as long each time.
fn snooze(asked: Duration, deferrals: u32) -> Duration {
    let backoff = Duration::from_secs(2_u64.saturating_pow(deferrals.saturating_add(1)));
    if asked <= WAIT_TRUSTED { asked } else { asked.min(backoff).min(WAIT_MAX) }
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::extract::Path;
    use axum::routing::any;
    use testkit::http::Server;

    use super::*;

    #[tokio::test]
    async fn only_a_success_counts_as_sent_and_no_failure_has_the_url() {
        let respond = async |Path(status): Path<u16>| {
            (
                StatusCode::from_u16(status).unwrap(),
                [("retry-after", "7"), ("location", "/t0ken/200")],
                "t0ken",
            )
        };
        let server = Server::start(Router::new().route("/t0ken/{status}", any(respond))).await;
        let webhook = Webhook::new(Key::Environment(String::new())).unwrap();
        let (message, id) =
            (Message { text: "A".to_owned(), link: None }, tailcar::Identity::new("a").job_id());

        for (scheme, status, expected) in [
            ("http", 200, "Ok"),
            ("http", 204, "Ok"),
            ("http", 429, "Later { after: Some(7s)"),
            ("http", 302, "Transient"),
            ("http", 400, "WEBHOOK_REFUSED"),
            ("http", 401, "WEBHOOK_REFUSED"),
            ("http", 403, "WEBHOOK_REFUSED"),
            ("http", 404, "WEBHOOK_REFUSED"),
            ("http", 410, "WEBHOOK_REFUSED"),
            ("http", 408, "Transient"),
            ("http", 500, "Transient"),
            ("https", 200, "cannot reach the webhook"),
        ] {
            let url = format!("{scheme}://{}/t0ken/{status}", server.address).parse().unwrap();
            let outcome = format!("{:?}", webhook.post_to(url, &message, &id, 0).await);
            assert!(outcome.contains(expected) && !outcome.contains("t0ken"), "{outcome}");
        }
    }

    #[test]
    fn wait_that_may_be_in_milliseconds_is_short_unless_the_limit_repeats() {
        let wait = |asked: u32, deferrals| {
            let response = axum::http::Response::builder().status(429).header(RETRY_AFTER, asked).body("");
            match check(&response.unwrap().into(), deferrals) {
                Err(Failure::Later { after: Some(after), .. }) => after.as_secs(),
                other => panic!("{other:?}"),
            }
        };
        let waits = |asked| [0, 1, 2, 6, u32::MAX].map(|deferrals| wait(asked, deferrals));
        assert_eq!([1_900, 60, 30].map(waits), [[2, 4, 8, 128, 300], [2, 4, 8, 60, 60], [30; 5]]);
    }
}
