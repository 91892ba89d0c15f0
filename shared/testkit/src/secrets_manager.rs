//! A Secrets Manager with one secret. It returns the latest value, can refuse some reads, and counts the
//! reads.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use aws_config::{BehaviorVersion, Region, SdkConfig};
use aws_credential_types::Credentials;
use aws_credential_types::provider::SharedCredentialsProvider;
use serde_json::{Value, json};

/// The ARN of the secret that functions read.
pub const ARN: &str = "arn:aws:secretsmanager:us-east-1:000000000000:secret:database";

#[derive(Default)]
struct State {
    secret: String,
    reads: u32,
    refusals: u32,
}

impl State {
    fn answer(&mut self) -> (&'static str, String) {
        if self.refusals > 0 {
            self.refusals -= 1;
            let refusal = json!({ "__type": "AccessDeniedException", "Message": "not authorized" });
            return ("400 Bad Request", refusal.to_string());
        }
        self.reads += 1;
        let response = json!({
            "ARN": ARN, "Name": "database", "SecretString": self.secret, "CreatedDate": 1_700_000_000.5,
            "VersionId": "00000000-0000-4000-8000-000000000000", "VersionStages": ["AWSCURRENT"],
        });
        ("200 OK", response.to_string())
    }
}

/// Runs until the test ends.
pub struct SecretsManager {
    address: String,
    state: Arc<Mutex<State>>,
}

impl SecretsManager {
    pub fn with(secret: &Value) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let manager = Self {
            address: format!("http://{}", listener.local_addr().unwrap()),
            state: Arc::new(Mutex::new(State::default())),
        };
        manager.put(secret);
        let state = Arc::clone(&manager.state);
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                answer(stream.unwrap(), &state);
            }
        });
        manager
    }

    pub fn put(&self, secret: &Value) {
        self.state.lock().unwrap().secret = secret.to_string();
    }

    /// Refuses the next `times` reads, as for a function without the right.
    pub fn refuse(&self, times: u32) {
        self.state.lock().unwrap().refusals = times;
    }

    pub fn reads(&self) -> u32 {
        self.state.lock().unwrap().reads
    }

    /// An AWS configuration whose clients call this server.
    pub fn aws(&self) -> SdkConfig {
        aws_at(&self.address)
    }
}

/// An AWS configuration whose clients call the server at `address`.
pub fn aws_at(address: &str) -> SdkConfig {
    SdkConfig::builder()
        .behavior_version(BehaviorVersion::latest())
        .http_client(tailcar::lambda::http::for_aws())
        .endpoint_url(address)
        .region(Region::new("us-east-1"))
        .credentials_provider(SharedCredentialsProvider::new(Credentials::for_tests()))
        .build()
}

fn answer(mut stream: TcpStream, state: &Mutex<State>) {
    let request = read(&mut stream);
    assert!(request.contains("secretsmanager.GetSecretValue") && request.contains(ARN), "{request}");
    let (status, body) = state.lock().unwrap().answer();
    let head = format!(
        "content-type: application/x-amz-json-1.1\r\ncontent-length: {}\r\nconnection: close",
        body.len()
    );
    stream.write_all(format!("HTTP/1.1 {status}\r\n{head}\r\n\r\n{body}").as_bytes()).unwrap();
}

/// Head and body of a request, as text.
pub(crate) fn read(stream: &mut TcpStream) -> String {
    let mut reader = BufReader::new(stream);
    let (mut request, mut length) = (String::new(), 0);
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).unwrap();
        if let Some((name, value)) = line.split_once(':')
            && name.eq_ignore_ascii_case("content-length")
        {
            length = value.trim().parse().unwrap();
        }
        request.push_str(&line);
        if line.trim().is_empty() {
            break;
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).unwrap();
    request + &String::from_utf8(body).unwrap()
}
