//! Makes a console read-only: it refuses every request but a read, and removes the actions from its pages.
//!
//! The actions are cut out of the finished HTML. On AWS the pages are rendered by a Lambda function, which does not know that the
//! console that passes them on is read-only.

use axum::body::to_bytes;
use axum::extract::Request;
use axum::http::{Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

use super::Problem;

const REFUSAL: &str = "This console is read-only.";
/// The texts that mark the opening tag of a form which carries out an action, or leads to one.
const ACTING: [&str; 3] = [r#" method="post""#, r#"/pipeline/pause""#, r#"/pipeline/resume""#];
/// The pages that consist only of a form for an action.
const FORM_PAGES: [&str; 2] = ["/pipeline/pause", "/pipeline/resume"];
/// The opening tag of a hint that has no form beside it, such as "Choose a state to act on its jobs." A read-only console removes
/// the hint too.
const HINT: &str = r#"<small class="acting">"#;
const NAVIGATION: &str = r#"<nav aria-label="Sections">"#;
const BADGE: &str = r#"<span class="badge">read-only</span>"#;

/// The middleware that makes a console read-only.
pub async fn read_only(request: Request, next: Next) -> Response {
    if !matches!(*request.method(), Method::GET | Method::HEAD) || FORM_PAGES.contains(&request.uri().path())
    {
        let problem =
            Problem { status: StatusCode::FORBIDDEN, title: "Not allowed", detail: REFUSAL.to_owned() };
        let is_json = request.uri().path().starts_with("/v1/");
        return if is_json { problem.into_json() } else { (problem.status, REFUSAL).into_response() };
    }
    let response = next.run(request).await;
    let content_type = response.headers().get(header::CONTENT_TYPE);
    if !content_type.is_some_and(|name| name.as_bytes().starts_with(b"text/html")) {
        return response;
    }
    let (mut head, body) = response.into_parts();
    let Ok(page) = to_bytes(body, usize::MAX).await else {
        return StatusCode::INTERNAL_SERVER_ERROR.into_response();
    };
    head.headers.remove(header::CONTENT_LENGTH);
    let page = without_actions(&String::from_utf8_lossy(&page));
    Response::from_parts(head, page.replacen(NAVIGATION, &format!("{BADGE}{NAVIGATION}"), 1).into())
}

/// Removes the forms of actions, with their captions. Plain text search is safe here: text from outside is escaped, so each
/// `<`, `>` and `"` belongs to Tailcar's own markup.
fn without_actions(page: &str) -> String {
    let mut kept = String::with_capacity(page.len());
    for part in page.split_inclusive("</form>") {
        let (before, form) = part.split_at(part.find("<form").unwrap_or(part.len()));
        let tag = form.split('>').next().unwrap_or_default();
        if ACTING.iter().any(|sign| tag.contains(sign)) {
            // A caption right before the buttons says which jobs they act on, so it is removed with them.
            let caption = before.rfind("<small").filter(|_| before.ends_with("</small>"));
            kept.push_str(&before[..caption.unwrap_or(before.len())]);
        } else {
            kept.push_str(part);
        }
    }
    if let Some((before, rest)) = kept.split_once(HINT) {
        return [before, rest.split_once("</small>").unwrap_or_default().1].concat();
    }
    kept
}
