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
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use tailcar::job::identity::sha256_hex;
use uuid::Uuid;

use super::text;

pub const VARIABLE: &str = "TAILCAR_CONSOLE_KEY";
/// Failed logins are not rate-limited, so a key must be too long to guess.
const LENGTH_MIN: usize = 32;
const REMEDY: &str = "generate one with `openssl rand -hex 32`";

pub enum Key {
    /// A key that is made anew at each start, and is part of the printed address.
    Random(String),
    /// A key from the environment. It is never printed, and never accepted in a URL, since proxies log those.
    Shared(String),
}

impl Key {
    /// Uses the key in `given`, which is the value of `TAILCAR_CONSOLE_KEY`, or else makes a random one if
    /// `address` is a loopback address. No error quotes the key.
    pub fn choose(given: Option<OsString>, address: IpAddr) -> Result<Self, String> {
        let Some(given) = given else {
            if address.to_canonical().is_loopback() {
                return Ok(Self::Random(Uuid::new_v4().simple().to_string()));
            }
            return Err(format!(
                "{address} is reachable from other machines, so the console requires a key in {VARIABLE}: {REMEDY}"
            ));
        };
        // Trim the key, since a secret that was made from a file often ends with a line break.
        let key = given.to_string_lossy().trim().to_owned();
        // Allow only printable ASCII, since clients do not agree on how to encode other characters in a
        // password.
        if !key.chars().all(|character| matches!(character, ' '..='~')) {
            return Err(format!("{VARIABLE} must contain only printable ASCII characters: {REMEDY}"));
        }
        if key.len() < LENGTH_MIN {
            return Err(format!("{VARIABLE} must be at least {LENGTH_MIN} characters long: {REMEDY}"));
        }
        Ok(Self::Shared(key))
    }

    pub fn printed_query(&self) -> String {
        match self {
            Self::Random(key) => format!("?key={key}"),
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
            ("/login", false, _) | (_, false, Self::Shared(_)) => {
                let challenge = [(header::WWW_AUTHENTICATE, r#"Basic realm="tailcar""#)];
                let advice = "Log in with any user name and the console's key as the password.";
                Some((StatusCode::UNAUTHORIZED, challenge, advice).into_response())
            }
            (_, false, Self::Random(_)) => {
                Some((StatusCode::FORBIDDEN, "Open the address that `tailcar open` printed.").into_response())
            }
        }
    }

    fn is_in(&self, headers: &HeaderMap) -> bool {
        password(headers).is_some_and(|password| self.is(&password))
            || text(headers, "cookie").unwrap_or_default().split("; ").any(|cookie| self.is_in_pair(cookie))
    }

    fn is_in_pair(&self, pair: &str) -> bool {
        matches!(self, Self::Random(_)) && pair.strip_prefix("key=").is_some_and(|key| self.is(key))
    }

    /// Whether `guess` is the key. It compares hashes, so that the time it takes does not reveal how much of
    /// a guess is right.
    fn is(&self, guess: &str) -> bool {
        let (Self::Random(key) | Self::Shared(key)) = self;
        sha256_hex(guess.as_bytes()) == sha256_hex(key.as_bytes())
    }
}

fn password(headers: &HeaderMap) -> Option<String> {
    let (scheme, login) = text(headers, "authorization")?.split_once(' ')?;
    let login = BASE64_STANDARD.decode(login).ok().filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    Some(String::from_utf8_lossy(&login).split_once(':')?.1.to_owned())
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
    let port = port.map(|port| format!("; Port={port}")).unwrap_or_default();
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
            assert!(matches!(Key::choose(None, address.parse().unwrap()), Ok(Key::Random(_))), "{address}");
        }
    }
}
