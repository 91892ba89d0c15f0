//! Marks an action in the audit log if it came from a console that a team shares.
//!
//! A shared console acts with the credentials of whoever started it, so the audit log names that person for everybody's actions.
//! The mark "(shared key)" says that somebody else may have acted. Any caller can ask for the mark, so it is appended to the name
//! and never replaces it.

use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;

use super::Caller;

/// The query string that a console adds to its POST requests if a team shares it. The audit log then has "(shared key)" after the
/// caller's name.
pub const SHARED_KEY_QUERY: &str = "via=shared-key";

pub(crate) async fn mark_caller(mut request: Request, next: Next) -> Response {
    if request.uri().query() == Some(SHARED_KEY_QUERY)
        && let Some(Caller(who)) = request.extensions_mut().get_mut()
    {
        who.push_str(" (shared key)");
    }
    next.run(request).await
}
