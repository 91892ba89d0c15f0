//! The key of a console that a team shares: checks it, and marks the actions that were taken with it in the audit log.
//!
//! A shared console acts with the credentials of whoever started it, so the audit log names that person for everybody's actions.
//! The mark "(shared key)" says that somebody else may have acted. Any caller can ask for the mark, so it is appended to the name
//! and never replaces it.

use std::ffi::OsStr;

use axum::extract::Request;
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use super::Caller;
use crate::job::identity::sha256_hex;

/// The query string that a console adds to its POST requests if a team shares it. The audit log then has "(shared key)" after the
/// caller's name.
pub const SHARED_KEY_QUERY: &str = "via=shared-key";

pub(crate) const MARK: &str = " (shared key)";
/// Failed logins are not rate-limited, so a key must be too long to guess.
const LENGTH_MIN: usize = 32;

/// The password with which a console's visitors log in by HTTP Basic authentication.
#[derive(Clone)]
pub struct ConsoleKey {
    /// Only hashes are compared, so that the time it takes does not reveal how much of a guess is right.
    hash: String,
}

impl ConsoleKey {
    /// The environment variable that holds the key.
    pub const VARIABLE: &str = "TAILCAR_CONSOLE_KEY";
    /// How to get a valid key.
    pub const REMEDY: &str = "generate one with `openssl rand -hex 32`";

    /// Accepts a key that is long enough. No error quotes the key.
    pub fn parse(given: &OsStr) -> Result<Self, String> {
        let (given, variable, remedy) = (given.to_string_lossy(), Self::VARIABLE, Self::REMEDY);
        // Trim the key, since a secret that was made from a file often ends with a line break.
        let key = given.trim();
        // Allow only printable ASCII, since clients do not agree on how to encode other characters in a password.
        if !key.chars().all(|character| matches!(character, ' '..='~')) {
            return Err(format!("{variable} must contain only printable ASCII characters: {remedy}"));
        }
        if key.len() < LENGTH_MIN {
            return Err(format!("{variable} must be at least {LENGTH_MIN} characters long: {remedy}"));
        }
        Ok(Self { hash: sha256_hex(key.as_bytes()) })
    }

    /// Whether `guess` is the key.
    pub fn is(&self, guess: &str) -> bool {
        sha256_hex(guess.as_bytes()) == self.hash
    }

    /// Whether a request has the key as its password.
    pub fn is_in(&self, headers: &HeaderMap) -> bool {
        password(headers).is_some_and(|password| self.is(&password))
    }

    /// The response that makes a browser ask for the key.
    pub fn challenge() -> Response {
        let challenge = [(header::WWW_AUTHENTICATE, r#"Basic realm="tailcar""#)];
        let advice = "Log in with any user name and the console's key as the password.";
        (StatusCode::UNAUTHORIZED, challenge, advice).into_response()
    }
}

fn password(headers: &HeaderMap) -> Option<String> {
    let (scheme, login) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    let login = BASE64_STANDARD.decode(login).ok().filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    Some(String::from_utf8_lossy(&login).split_once(':')?.1.to_owned())
}

pub(crate) async fn mark_caller(mut request: Request, next: Next) -> Response {
    if request.uri().query() == Some(SHARED_KEY_QUERY)
        && let Some(Caller(who)) = request.extensions_mut().get_mut()
    {
        who.push_str(MARK);
    }
    next.run(request).await
}
