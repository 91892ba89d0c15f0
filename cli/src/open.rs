//! `tailcar open`: serves the console as a proxy, which passes each request on with the credentials of this
//! process.
//!
//! For a pipeline on AWS, reads go to the Lambda function `api`, and actions to `operator`. Whoever reaches the proxy's port
//! would act in the name of the user who started it. So the module `key` demands a secret with each request, and `origin`
//! refuses forms that other sites submit.

mod key;
mod origin;

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use axum::Router;
use axum::extract::{FromRequest, Request, State};
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use clap::Args;
use tailcar::api::{READ_ONLY_HEADER, SHARED_KEY_QUERY, read_only};
use tokio::net::TcpListener;

use self::key::Key;
use crate::target::Target;
use crate::{Error, output};

const FORM: &str = "application/x-www-form-urlencoded";
const JSON: &str = "application/json";

/// The response headers that are passed on to the browser.
const FORWARDED: [header::HeaderName; 6] = [
    header::REFRESH,
    header::LOCATION,
    header::CONTENT_TYPE,
    header::CONTENT_SECURITY_POLICY,
    header::CACHE_CONTROL,
    header::X_CONTENT_TYPE_OPTIONS,
];

#[derive(Args)]
#[expect(clippy::doc_markdown, reason = "these comments are the help text")]
pub struct Open {
    /// The port to listen on at 127.0.0.1. Links in alarms use the default port.
    #[arg(long, default_value_t = 4780)]
    port: u16,
    /// Listen on this address instead, such as 0.0.0.0:4780. A non-loopback address requires a key in TAILCAR_CONSOLE_KEY.
    #[arg(long, value_name = "ADDRESS:PORT", conflicts_with = "port")]
    listen: Option<SocketAddr>,
    /// Reject all actions and hide their buttons.
    #[arg(long)]
    read_only: bool,
}

impl Open {
    pub async fn run(self, target: Target) -> Result<(), Error> {
        let console = match self.listen {
            Some(address) => Console::new(address, "--listen", self.read_only),
            None => Console::new((Ipv4Addr::LOCALHOST, self.port).into(), "--port", self.read_only),
        };
        Ok(console?.listen(target).await?.await?)
    }
}

/// The settings for serving the web console. `new` has checked that an access key is configured if other machines can reach
/// `address`.
pub struct Console {
    address: SocketAddr,
    /// The command-line flag that set the address, for the error message if the port cannot be opened.
    flag: &'static str,
    key: Key,
    is_read_only: bool,
}

impl Console {
    pub fn new(address: SocketAddr, flag: &'static str, is_read_only: bool) -> Result<Self, Error> {
        let key = Key::choose(std::env::var_os(key::VARIABLE), address.ip())?;
        Ok(Self { address, flag, key, is_read_only })
    }

    /// Opens the port, prints the console's address, and returns the server.
    pub async fn listen(self, target: Target) -> Result<impl Future<Output = io::Result<()>>, Error> {
        let Self { address, flag, key, is_read_only } = self;
        let listener = TcpListener::bind(address).await.map_err(|error| {
            let (ip, port) = (address.ip(), address.port());
            format!("cannot listen on port {port} of {ip} ({error}): choose another with {flag}")
        })?;
        let address = listener.local_addr()?;
        output::line(format_args!("http://{address}/pipeline{}", key.printed_query()))?;
        let proxy = Arc::new(Proxy { target, address, key });
        let mut routes = Router::new().fallback(forward).with_state(Arc::clone(&proxy));
        if is_read_only {
            routes = routes.layer(from_fn(read_only));
        }
        Ok(axum::serve(listener, routes.layer(from_fn_with_state(proxy, admit))).into_future())
    }
}

struct Proxy {
    target: Target,
    address: SocketAddr,
    key: Key,
}

async fn admit(State(proxy): State<Arc<Proxy>>, request: Request, next: Next) -> Response {
    if let Some(response) = proxy.key.log_in(&request) {
        return response;
    }
    if !request.method().is_safe() && !origin::is_own(request.headers(), proxy.address) {
        return (StatusCode::FORBIDDEN, origin::REFUSAL).into_response();
    }
    next.run(request).await
}

async fn forward(State(proxy): State<Arc<Proxy>>, request: Request) -> Response {
    let (method, uri) = (request.method().clone(), request.uri().clone());
    let is_json = text(request.headers(), "content-type").is_some_and(|name| name.starts_with(JSON));
    let answer = match method {
        Method::GET | Method::HEAD => {
            let read_only =
                request.headers().contains_key(READ_ONLY_HEADER).then_some((READ_ONLY_HEADER, "true"));
            proxy
                .target
                .get_with(uri.path_and_query().map_or("/", |path| path.as_str()), read_only.as_slice())
                .await
        }
        // This extractor limits the body to the same size as the routes behind this proxy do.
        Method::POST => match String::from_request(request, &()).await {
            Ok(body) => proxy.post(uri.path(), if is_json { JSON } else { FORM }, &body).await,
            Err(refusal) => return refusal.into_response(),
        },
        _ => return (StatusCode::METHOD_NOT_ALLOWED, [(header::ALLOW, "GET, HEAD, POST")]).into_response(),
    };
    let response = async { for_browser(answer?).await };
    response.await.unwrap_or_else(|error| (StatusCode::BAD_GATEWAY, error.to_string()).into_response())
}

impl Proxy {
    /// Forwards a POST request. If users log in with a key that they share, a query is added so that the audit log says so. The
    /// client's own query is dropped, so that the client cannot influence the audit log.
    async fn post(&self, path: &str, content_type: &str, body: &str) -> Result<reqwest::Response, Error> {
        let path = match self.key {
            Key::Random(..) => path.to_owned(),
            Key::Shared(_) => format!("{path}?{SHARED_KEY_QUERY}"),
        };
        self.target.post(&path, content_type, body).await
    }
}

async fn for_browser(answer: reqwest::Response) -> Result<Response, Error> {
    let status = answer.status();
    let headers: HeaderMap = (FORWARDED.into_iter())
        .filter_map(|name| {
            let value = answer.headers().get(&name)?.clone();
            Some((name, value))
        })
        .collect();
    Ok((status, headers, answer.bytes().await?).into_response())
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name).map(|value| value.to_str().unwrap_or_default())
}
