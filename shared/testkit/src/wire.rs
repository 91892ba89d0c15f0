//! An AWS service with the JSON protocol on loopback, so that a test's responses pass through the real SDK.

use std::io::Write;
use std::net::TcpListener;

use aws_config::SdkConfig;
use serde_json::{Value, json};

use crate::secrets_manager::{aws_at, read};

pub struct Response {
    status: u16,
    headers: String,
    body: String,
}

impl Response {
    pub fn new(status: u16, body: &(impl ToString + ?Sized)) -> Self {
        Self { status, headers: String::new(), body: body.to_string() }
    }

    /// An error, named by its shape in the service's model.
    pub fn error(status: u16, shape: &str) -> Self {
        Self::new(status, &json!({ "__type": shape, "message": "refused" }))
    }

    /// Adds the code that SQS had in its older query protocol. The SDK reports that one instead of the shape.
    pub fn with_query_code(self, code: &str) -> Self {
        Self { headers: format!("x-amzn-query-error: {code};Sender\r\n"), ..self }
    }
}

/// Serves until the test ends, and returns a configuration whose clients call it. `respond` gets the name of the
/// operation and its input.
pub fn serve(mut respond: impl FnMut(&str, &Value) -> Response + Send + 'static) -> SdkConfig {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let aws = aws_at(&format!("http://{}", listener.local_addr().unwrap()));
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map(Result::unwrap) {
            let request = read(&mut stream);
            let (head, input) = request.split_once("\r\n\r\n").unwrap();
            let target = head.lines().find_map(|line| line.strip_prefix("x-amz-target: ")).unwrap();
            let (_service, operation) = target.split_once('.').unwrap();
            let Response { status, headers, body } = respond(operation, &input.parse().unwrap());
            let framing = format!("content-length: {}\r\nconnection: close", body.len());
            write!(stream, "HTTP/1.1 {status} \r\n{headers}{framing}\r\n\r\n{body}").unwrap();
        }
    });
    aws
}
