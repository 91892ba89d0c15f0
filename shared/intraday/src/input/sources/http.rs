//! Fetches over HTTP or HTTPS: a feed's one document, or the answers of a provider to many questions.
//!
//! Follows a few redirects, never from HTTPS to HTTP, and to other hosts only at public addresses and without the
//! key. Sends no Referer, since a source's address may hold a key. Counts the bytes as they arrive, because a
//! server's Content-Length may be wrong. A throttled source gets a pause.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use chrono::{DateTime, Utc};
use reqwest::header::{
    ACCEPT_ENCODING, CONTENT_TYPE, ETAG, HeaderMap, HeaderName, HeaderValue, IF_MODIFIED_SINCE,
    IF_NONE_MATCH, LAST_MODIFIED, LOCATION, RETRY_AFTER, TRANSFER_ENCODING,
};
use reqwest::redirect::Policy;
use reqwest::{Client, Response, StatusCode, Url};
use serde_json::Value;
use tailcar::fault::FaultPoint;
use tokio::time::{Instant, timeout_at};

use super::ask::Ask;
use super::batches::{Sent, send_all};
use super::intake::{Document, FetchError, Fetched, FileKind};
use super::kept::{Kept, Versions};
use super::key::{self, KeyTexts};
use super::paging::Paging;
use super::pauses::{Pauses, retry_after};
use super::public::{PrivateAddress, PublicOnly, is_private};
use super::request::{self, Question, Request};
use crate::config::request::filled;
use crate::config::secrets::Secrets;
use crate::config::{Dataset, InputSource};
use crate::input::error::{InputError, Severity, quoted};
use crate::input::text::{end_last_line, from_response, unpacked};

/// For a server that does not even accept the connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// A longer error is not worth the memory that parsing it takes.
const ERROR_BYTES_MAX: usize = 4_096;
/// More redirects are a loop.
const REDIRECTS_MAX: usize = 5;
/// More pages are a loop.
const PAGES_MAX: usize = 100;
/// Publishers block clients that send none.
const USER_AGENT: &str = concat!("tailcar/", env!("CARGO_PKG_VERSION"));
/// Yahoo judges a client by its address and its TLS handshake, so fewer requests would not help.
const REFUSED: &str = ". It has not answered a single request since Tailcar started, so it may be blocking this client regardless \
                       of the rate. If this persists, change the provider: shared/intraday/src/local/alpaca.toml is a watch list \
                       for Alpaca";
const REPEATED: &str = "page 2 repeats page 1, so no further pages were requested; \
                        if there are more, check the name of the parameter with {page}";

pub(super) struct Http {
    /// For configured hosts, which may be in a private network.
    configured: Client,
    /// For hosts that a redirect points to.
    redirected: Client,
    kept: Kept,
    pub(super) pauses: Pauses,
}

impl Http {
    pub(super) fn new() -> Result<Self, reqwest::Error> {
        // We follow redirects ourselves: a client's own policy does not see the resolved addresses and sends
        // a Referer.
        let client = || {
            let client =
                tailcar::lambda::http::client().connect_timeout(CONNECT_TIMEOUT).user_agent(USER_AGENT);
            client.redirect(Policy::none()).referer(false)
        };
        Ok(Self {
            configured: client().build()?,
            redirected: client().dns_resolver(Arc::new(PublicOnly)).build()?,
            kept: Kept::default(),
            pauses: Pauses::default(),
        })
    }

    /// Sends `asks`. Returns the answers that arrived in time, even if others failed.
    pub(super) async fn fetch(
        &self,
        request: &Request,
        source: &InputSource,
        dataset: &Dataset,
        kind: FileKind,
        asks: Vec<Ask>,
        timeout: Duration,
    ) -> Fetched {
        let end = Instant::now() + timeout;
        let late = |_| Err(FetchError::Late(timeout));
        let run = match timeout_at(end, self.begin(request, source, kind, timeout)).await.unwrap_or_else(late)
        {
            Ok(run) => run,
            Err(error) => return Fetched::failed(source, &error),
        };
        let mut fetched = send_all(source, asks, |ask| run.send(dataset, ask, end, timeout)).await;
        for error in &mut fetched.errors.kept {
            error.message = run.secrets.mask_message(&error.message).into_owned();
        }
        fetched.secrets = Arc::new(run.secrets);
        fetched.requests = run.requests.into_inner();
        // Waiting may never help with a provider that has not answered once.
        fetched.limit.take_if(|_| self.pauses.is_refused(&request.url));
        // With a key, the limit is that of a plan.
        if request.key.is_none()
            && self.pauses.is_refused(&request.url)
            && let Some(failure) =
                fetched.errors.kept.iter_mut().find(|one| one.severity == Severity::SourceFailed)
        {
            failure.message.push_str(REFUSED);
        }
        if run.repeats_first_page.into_inner() {
            fetched.errors.push(InputError::of_source(Severity::Noted, &source.name, REPEATED.to_owned()));
        }
        self.kept.put(&source.name, run.current.into_inner().unwrap_or_else(PoisonError::into_inner));
        fetched
    }

    async fn begin<'r>(
        &'r self,
        request: &'r Request,
        source: &'r InputSource,
        kind: FileKind,
        timeout: Duration,
    ) -> Result<Run<'r>, FetchError> {
        let key = match &request.key {
            Some(key) => key::read(key).await?,
            None => KeyTexts::default(),
        };
        Ok(Run {
            http: self,
            request,
            source,
            secrets: request::secrets(request, &key),
            key,
            paging: Paging { request, shape: &source.shape, kind },
            repeats_first_page: AtomicBool::new(false),
            bytes_left: AtomicU64::new(source.max_bytes),
            requests: AtomicUsize::new(0),
            waits_until: Utc::now() + timeout / 2,
            previous: self.kept.take(&source.name),
            current: Mutex::default(),
        })
    }
}

/// One run over one source.
struct Run<'r> {
    http: &'r Http,
    request: &'r Request,
    source: &'r InputSource,
    key: KeyTexts,
    secrets: Secrets,
    paging: Paging<'r>,
    /// Either there is only one, or the provider ignores the number.
    repeats_first_page: AtomicBool,
    bytes_left: AtomicU64,
    requests: AtomicUsize,
    /// A pause that ends by then is waited for. One of a minute ends just after the next run has begun.
    waits_until: DateTime<Utc>,
    /// The documents that the previous run kept.
    previous: Versions,
    /// Those that this one keeps.
    current: Mutex<Versions>,
}

impl Run<'_> {
    /// Returns the pages that arrive before `end`. `timeout` is only for the error.
    async fn send(&self, dataset: &Dataset, ask: Ask, end: Instant, timeout: Duration) -> Sent {
        let (question, mut documents) =
            (request::question(self.request, self.source, dataset, &ask), Vec::new());
        let result = timeout_at(end, self.pages(&question, &mut documents)).await;
        let error = result.unwrap_or(Err(FetchError::Late(timeout))).err();
        Sent { ask, name: question.name, documents, error }
    }

    async fn pages(&self, question: &Question, documents: &mut Vec<Document>) -> Result<(), FetchError> {
        let address = |page: Option<&str>| {
            request::address(self.request, question, page, &self.key).map_err(FetchError::unreadable)
        };
        let first = Url::parse(&address(None)?).map_err(FetchError::unreadable)?;
        let mut url = first.clone();
        for number in 1..=PAGES_MAX {
            let previous = documents.last().filter(|_| self.paging.is_numbered());
            // Beyond the last number, providers send status 404, the last page again, or an empty one.
            let bytes = match (self.get(&url).await, previous) {
                (Err(FetchError::Status(404, _)), Some(_)) => return Ok(()),
                (Ok(bytes), Some(previous)) if bytes == previous.bytes => {
                    self.repeats_first_page.fetch_or(number == 2, Ordering::Relaxed);
                    return Ok(());
                }
                (page, _) => page?,
            };
            let next = self.paging.after(&bytes, number);
            // An empty page after others does not mean that nothing was traded.
            let is_end = number > 1 && next.is_none();
            if !is_end || !self.paging.is_empty(&bytes) {
                documents.push(Document { name: question.name.clone(), bytes });
            }
            let Some(next) = next else { return Ok(()) };
            let next = if self.request.url.contains("{page}") { address(Some(&next))? } else { next };
            url = first.join(&next).map_err(FetchError::unreadable)?;
            if url.origin() != first.origin() {
                return Err(FetchError::Redirect("to another host for its next page"));
            }
        }
        Err(FetchError::Pages(PAGES_MAX))
    }

    async fn get(&self, url: &Url) -> Result<Vec<u8>, FetchError> {
        if let Some(until) = self.http.pauses.until(&self.request.url, url, Utc::now()) {
            if until > self.waits_until {
                return Err(FetchError::Paused(until));
            }
            tokio::time::sleep((until - Utc::now()).to_std().unwrap_or_default()).await;
        }
        if self.requests.fetch_add(1, Ordering::Relaxed) >= self.source.pace.requests_max {
            return Err(FetchError::Budget(self.source.pace.requests_max));
        }
        let response = self.follow(url).await?;
        if response.status() == StatusCode::NOT_MODIFIED
            && let Some((version, bytes)) = self.previous.get(url.as_str())
        {
            self.http.pauses.answered(&self.request.url);
            self.keep(url, version, bytes);
            return Ok(bytes.to_vec());
        }
        let response = self.check(url, response).await?;
        let version =
            [ETAG, LAST_MODIFIED].iter().find_map(|name| response.headers().get(name)?.to_str().ok());
        let version = version.map(str::to_owned);
        let bytes = self.body(response).await?;
        if request::is_throttled(self.request, &bytes, &self.source.shape) {
            self.http.pauses.throttled(&self.request.url, url, None, Utc::now());
            return Err(FetchError::Throttled(StatusCode::OK.as_u16(), self.said(&bytes)));
        }
        self.http.pauses.answered(&self.request.url);
        if let Some(version) = version {
            self.keep(url, &version, &bytes);
        }
        Ok(bytes)
    }

    /// The body, unpacked.
    async fn body(&self, mut response: Response) -> Result<Vec<u8>, FetchError> {
        let has_length =
            response.content_length().is_some() || response.headers().contains_key(TRANSFER_ENCODING);
        let mut bytes = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(|error| http_error(error, self.source))? {
            self.count(chunk.len())?;
            bytes.extend_from_slice(&chunk);
        }
        let packed = bytes.len();
        let bytes = unpacked(bytes, self.bytes_left.load(Ordering::Relaxed)).map_err(FetchError::Packed)?;
        self.count(bytes.len().saturating_sub(packed))?;
        let content_type = response.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
        let mut bytes = from_response(bytes, content_type.unwrap_or_default(), self.source.shape.encoding)
            .map_err(FetchError::Encoding)?;
        if has_length {
            end_last_line(&mut bytes, self.source.shape.encoding);
        }
        Ok(bytes)
    }

    /// Fails unless the status is a success. Begins a pause if the source is throttled.
    async fn check(&self, url: &Url, response: Response) -> Result<Response, FetchError> {
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        let wait = response.headers().get(RETRY_AFTER).and_then(|after| after.to_str().ok());
        let is_throttled = status == StatusCode::TOO_MANY_REQUESTS || wait.is_some();
        if is_throttled {
            self.http.pauses.throttled(&self.request.url, url, wait.and_then(retry_after), Utc::now());
        }
        let error = if is_throttled { FetchError::Throttled } else { FetchError::Status };
        Err(error(status.as_u16(), self.said(&self.body(response).await.unwrap_or_default())))
    }

    fn keep(&self, url: &Url, version: &str, bytes: &[u8]) {
        // An address with a time in it is not asked again.
        if !self.request.url.contains("{from}") {
            self.current.lock().unwrap_or_else(PoisonError::into_inner).keep(url.as_str(), version, bytes);
        }
    }

    /// Counts `length` bytes towards the limit of the whole source.
    fn count(&self, length: usize) -> Result<(), FetchError> {
        let subtract = |left: u64| left.checked_sub(length as u64);
        let updated = self.bytes_left.try_update(Ordering::Relaxed, Ordering::Relaxed, subtract);
        updated.map(drop).map_err(|_| FetchError::TooLarge(self.source.max_bytes))
    }

    /// Returns the first response that is not a redirect.
    async fn follow(&self, url: &Url) -> Result<Response, FetchError> {
        let mut at = url.clone();
        for _ in 0..=REDIRECTS_MAX {
            let client = if at.host() == url.host() { &self.http.configured } else { &self.http.redirected };
            let headers = if at.origin() == url.origin() { self.headers(url)? } else { HeaderMap::new() };
            let request = client.get(at.clone()).headers(headers).header(ACCEPT_ENCODING, "gzip");
            let response = request
                .timeout(self.source.timeout)
                .send()
                .fault_point("source::get")
                .await
                .map_err(|error| http_error(error, self.source))?;
            match redirect(&response, &at)? {
                Some(next) if next.host() != url.host() && is_private(&next) => {
                    return Err(FetchError::unreadable(PrivateAddress));
                }
                Some(next) if next.origin() != url.origin() && self.secrets.has_key(&next) => {
                    return Err(FetchError::Redirect("to another host with the key in the address"));
                }
                Some(next) => at = next,
                None => return Ok(response),
            }
        }
        Err(FetchError::Redirect("too often"))
    }

    /// The configured headers, and the version that the previous run kept.
    fn headers(&self, url: &Url) -> Result<HeaderMap, FetchError> {
        let mut headers = HeaderMap::new();
        for (name, text) in &self.request.headers {
            let text = filled(text, |name| self.key.get(name).cloned()).map_err(FetchError::unreadable)?;
            let mut value = HeaderValue::from_str(&text).map_err(FetchError::unreadable)?;
            value.set_sensitive(true);
            let name: HeaderName = name.parse().map_err(FetchError::unreadable)?;
            headers.insert(name, value);
        }
        if let Some((version, _)) = self.previous.get(url.as_str()) {
            // Some servers do not quote their tags, but every HTTP date ends like this.
            let name = if version.ends_with(" GMT") { IF_MODIFIED_SINCE } else { IF_NONE_MATCH };
            headers.extend(version.parse().ok().map(|version| (name, version)));
        }
        Ok(headers)
    }

    /// Quotes the `body` of a response at the end of an error.
    fn said(&self, body: &[u8]) -> String {
        let json = (body.len() <= ERROR_BYTES_MAX).then(|| serde_json::from_slice(body).ok()).flatten();
        let said = json.as_ref().and_then(sentence).map_or(body, str::as_bytes).trim_ascii();
        let text = String::from_utf8_lossy(&said[..said.len().min(ERROR_BYTES_MAX)]);
        if text.is_empty() {
            text.into()
        } else {
            format!("; it says {}", quoted(&self.secrets.mask_message(&text)))
        }
    }
}

/// The part of an error in JSON that is written for people.
fn sentence(error: &Value) -> Option<&str> {
    let fields = error.as_object()?;
    let mut own = ["description", "message"].into_iter().filter_map(|name| fields.get(name)?.as_str());
    own.find(|text| !text.is_empty()).or_else(|| fields.values().find_map(sentence))
}

/// Where `response`, fetched from `at`, redirects to.
fn redirect(response: &Response, at: &Url) -> Result<Option<Url>, FetchError> {
    let location = response.headers().get(LOCATION).filter(|_| response.status().is_redirection());
    let Some(location) = location else { return Ok(None) };
    let next = location.to_str().ok().and_then(|location| at.join(location).ok());
    let next = next.ok_or(FetchError::Redirect("to an invalid address"))?;
    if next.scheme() == at.scheme() || next.scheme() == "https" {
        Ok(Some(next))
    } else {
        Err(FetchError::Redirect("to another scheme"))
    }
}

/// Removes the address from the error: it may hold a key.
fn http_error(error: reqwest::Error, source: &InputSource) -> FetchError {
    if error.is_timeout() {
        FetchError::Late(source.timeout)
    } else {
        FetchError::unreadable(error.without_url())
    }
}
