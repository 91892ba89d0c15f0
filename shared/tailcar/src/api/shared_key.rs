//! Marks an action in the audit log if it came from a console that a team shares.
//!
//! Such a console acts with the credentials of whoever started it. The mark is added to that name and does not replace it, so
//! nobody can use the mark to hide.

use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;

use super::Caller;

/// The query with which a shared console posts. A stack of an earlier release ignores it.
pub const SHARED_KEY_QUERY: &str = "via=shared-key";

pub(crate) async fn mark_caller(mut request: Request, next: Next) -> Response {
    if request.uri().query() == Some(SHARED_KEY_QUERY)
        && let Some(Caller(who)) = request.extensions_mut().get_mut()
    {
        who.push_str(" (shared key)");
    }
    next.run(request).await
}
