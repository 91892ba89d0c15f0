//! Makes a console read-only: it refuses every request but a read, and asks for pages without actions.
//!
//! The flag travels as a request header, because on AWS the pages are rendered by a Lambda function behind the CLI's proxy. The
//! header only hides buttons. What protects the jobs is the refusal here.

use axum::extract::Request;
use axum::http::{HeaderValue, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

use super::Problem;

/// The request header that has a page rendered without its actions. Its value does not matter.
pub const READ_ONLY_HEADER: &str = "tailcar-read-only";
const REFUSAL: &str = "This console is read-only.";
/// The pages that consist only of a form for an action.
const FORM_PAGES: [&str; 2] = ["/pipeline/pause", "/pipeline/resume"];

/// The middleware that makes a console read-only.
pub async fn read_only(mut request: Request, next: Next) -> Response {
    if !matches!(*request.method(), Method::GET | Method::HEAD) || FORM_PAGES.contains(&request.uri().path())
    {
        let problem =
            Problem { status: StatusCode::FORBIDDEN, title: "Not allowed", detail: REFUSAL.to_owned() };
        let is_json = request.uri().path().starts_with("/v1/");
        return if is_json { problem.into_json() } else { (problem.status, REFUSAL).into_response() };
    }
    request.headers_mut().insert(READ_ONLY_HEADER, HeaderValue::from_static("true"));
    next.run(request).await
}
