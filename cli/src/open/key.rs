//! Authenticates the console's visitors with a key.
//!
//! A browser would send a cookie to every port of the host, and so leak the key to other local servers. So the browser keeps
//! the key as the password of HTTP Basic authentication instead, which it sends only to this port. That needs no session on the
//! server either, so replicas with the same key can run behind one load balancer.

use std::ffi::OsString;
use std::net::IpAddr;

use axum::extract::Request;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{Html, IntoResponse, Redirect, Response};
use tailcar::api::ConsoleKey;
use uuid::Uuid;

use super::text;

pub const VARIABLE: &str = ConsoleKey::VARIABLE;

pub enum Key {
    /// A key that is made anew at each start, and is part of the printed address.
    Random(ConsoleKey, String),
    /// A key from the environment. It is never printed, and never accepted in a URL, since proxies log those.
    Shared(ConsoleKey),
}

impl Key {
    /// Uses the key in `given`, which is the value of `TAILCAR_CONSOLE_KEY`, or else makes a random one if
    /// `address` is a loopback address. No error quotes the key.
    pub fn choose(given: Option<OsString>, address: IpAddr) -> Result<Self, String> {
        let Some(given) = given else {
            if address.to_canonical().is_loopback() {
                let text = Uuid::new_v4().simple().to_string();
                return Ok(Self::Random(ConsoleKey::parse(text.as_ref())?, text));
            }
            return Err(format!(
                "{address} is reachable from other machines, so the console requires a key in {VARIABLE}: {}",
                ConsoleKey::REMEDY
            ));
        };
        ConsoleKey::parse(&given).map(Self::Shared)
    }

    pub fn printed_query(&self) -> String {
        match self {
            Self::Random(_, key) => format!("?key={key}"),
            Self::Shared(_) => String::new(),
        }
    }

    /// Returns the response to a request that lacks the key or is a step of the login. `None` means that the
    /// request may pass.
    pub fn log_in(&self, request: &Request) -> Option<Response> {
        if let Some(pair) = request.uri().query().filter(|query| self.is_in_pair(query)) {
            return Some(start_login(request, pair));
        }
        match (request.uri().path(), self.is_in(request.headers()), self) {
            ("/login", true, _) => Some(Html(r#"<a href="/pipeline">Open the console</a>"#).into_response()),
            (_, true, _) => None,
            ("/login", false, _) | (_, false, Self::Shared(_)) => Some(ConsoleKey::challenge()),
            (_, false, Self::Random(..)) => {
                Some((StatusCode::FORBIDDEN, "Open the address that `tailcar open` printed.").into_response())
            }
        }
    }

    fn is_in(&self, headers: &HeaderMap) -> bool {
        let (Self::Random(key, _) | Self::Shared(key)) = self;
        key.is_in(headers)
            || text(headers, "cookie").unwrap_or_default().split("; ").any(|cookie| self.is_in_pair(cookie))
    }

    fn is_in_pair(&self, pair: &str) -> bool {
        matches!((self, pair.strip_prefix("key=")), (Self::Random(key, _), Some(guess)) if key.is(guess))
    }
}

/// Responds to a request for the URL that the command printed at its start, which has the access key in its query. A browser
/// gets a page whose JavaScript logs in with that key. A client such as curl cannot run that page, and gets a cookie instead.
fn start_login(request: &Request, pair: &str) -> Response {
    if text(request.headers(), "accept").is_some_and(|types| types.contains("text/html")) {
        return Html(include_str!("../login.html")).into_response();
    }
    // The cookie names the port that the client uses. Take that from `Host`, since through an SSH tunnel it differs from the
    // port that this server listens on.
    let port = text(request.headers(), "host").and_then(|host| host.parse::<Authority>().ok()?.port_u16());
    let port = port.map_or_default(|port| format!("; Port={port}"));
    let cookie = format!("{pair}; HttpOnly; SameSite=Lax; Path=/{port}");
    ([(header::SET_COOKIE, cookie)], Redirect::to(request.uri().path())).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_is_served_without_a_fixed_key() {
        for address in ["0.0.0.0", "::", "192.0.2.1", "::ffff:192.0.2.1"] {
            let address = address.parse().unwrap();
            assert!(Key::choose(None, address).is_err_and(|error| error.contains(VARIABLE)), "{address}");
            assert!(matches!(Key::choose(Some("k".repeat(32).into()), address), Ok(Key::Shared(_))));
        }
        for address in ["127.0.0.1", "127.0.0.2", "::1"] {
            assert!(matches!(Key::choose(None, address.parse().unwrap()), Ok(Key::Random(..))), "{address}");
        }
    }
}
