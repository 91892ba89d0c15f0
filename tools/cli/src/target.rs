//! The *target* is what a subcommand works on: either a pipeline's CloudFormation stack, or a database. With a stack, requests
//! go to the HTTP API in its Lambda functions. With a database, the same API runs in this process.
//!
//! A failure to reach one target never makes the command fall back to the other, which might change the wrong
//! jobs. The chosen target is named on standard error.

use axum::Router;
use axum::body::to_bytes;
use axum::http::{self, Request, header};
use reqwest::Response;
use serde_json::Value;
use tailcar::lambda::telemetry::Chain;
use tailcar::repair::operator::ReportWithNotes;
use tailcar::repair::operator::wire::{self, Report};
use tower::ServiceExt;
use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

use crate::Error;
use crate::account::Account;
use crate::database::Database;
use crate::stack::{NoStack, Stack, checked};

pub const DEFAULT_STACK: &str = "tailcar";

pub enum Target {
    Stack(Box<Stack>),
    Database(Router),
}

impl Target {
    pub async fn choose(stack: Option<String>, database: bool, account: &Account) -> Result<Self, Error> {
        match (stack, database) {
            (Some(_), true) => Err("pass either --stack or --database, not both".into()),
            (Some(name), false) => Self::stack(&name, account).await,
            (None, true) => Self::database(Database::from_environment(account).await?).await,
            (None, false) => Self::by_default(account).await,
        }
    }

    /// Chooses the target if neither `--stack` nor `--database` was given.
    ///
    /// The database in `DATABASE_URL` is chosen if it has an outbox.
    /// Otherwise the CloudFormation stack named `tailcar` is chosen, and the database only if that stack does not exist.
    /// Setting `DATABASE_URL` is not enough by itself, since a script that means the stack may have that variable for other
    /// purposes.
    ///
    /// A `DATABASE_URL` that cannot be read is an error, since the user might have meant that database.
    async fn by_default(account: &Account) -> Result<Self, Error> {
        let has_outbox = async {
            if !Database::has_url() {
                return Ok(false);
            }
            Database::from_environment(account).await?.has_outbox().await
        };
        let has_outbox = has_outbox.await.map_err(|error: Error| {
            let error = Chain(&*error);
            format!("{error}. Nothing was done; if you meant a stack on AWS, add --stack {DEFAULT_STACK} or its name")
        })?;
        if has_outbox {
            return Self::database(Database::from_environment(account).await?).await;
        }
        match Self::stack(DEFAULT_STACK, account).await {
            Err(no_stack) if no_stack.is::<NoStack>() => {
                let database = Database::from_environment(account).await;
                let neither = |error: Error| format!("no stack found ({no_stack}), and {}", Chain(&*error));
                Self::database(database.map_err(neither)?).await
            }
            Err(error) if Database::has_url() => {
                let error = Chain(&*error);
                Err(format!("Tailcar is not installed in the database at DATABASE_URL: run `tailcar migrate`. The stack lookup \
                    also failed: {error}")
                    .into())
            }
            stack => stack,
        }
    }

    async fn stack(name: &str, account: &Account) -> Result<Self, Error> {
        Ok(Self::Stack(Box::new(Stack::find(name, account).await?)))
    }

    async fn database(database: Database) -> Result<Self, Error> {
        eprintln!("Using {database}");
        // With a database as the target, the API's HTTP handlers run in this process. They log why the database has refused a
        // request, and no Lambda log would have those lines, so print them to standard error.
        let shown =
            Targets::new().with_default(Level::ERROR).with_target("tailcar::lambda::sqs::waker", Level::WARN);
        tracing_subscriber::fmt()
            .with_writer(std::io::stderr)
            .without_time()
            .with_target(false)
            .finish()
            .with(shown)
            .try_init()?;
        Ok(Self::Database(database.pages().await?))
    }

    pub async fn read(&self, path: &str) -> Result<Value, Error> {
        Ok(serde_json::from_str(&self.read_text(path).await?)?)
    }

    pub async fn read_text(&self, path: &str) -> Result<String, Error> {
        Ok(checked(self.get(path).await?).await?.text().await?)
    }

    pub async fn act(&self, request: &wire::Request) -> Result<Report, Error> {
        Ok(self.act_with_notes(request).await?.report)
    }

    pub async fn act_with_notes(&self, request: &wire::Request) -> Result<ReportWithNotes, Error> {
        let response =
            self.post("/v1/pipeline/actions", "application/json", &serde_json::to_string(request)?).await?;
        Ok(serde_json::from_str(&checked(response).await?.text().await?)?)
    }

    pub async fn get(&self, path: &str) -> Result<Response, Error> {
        self.get_with(path, &[]).await
    }

    pub async fn get_with(&self, path: &str, headers: &[(&str, &str)]) -> Result<Response, Error> {
        match self {
            Self::Stack(stack) => stack.get(path, headers).await,
            Self::Database(routes) => {
                let request = headers
                    .iter()
                    .fold(Request::get(path), |request, &(name, value)| request.header(name, value));
                call(routes, request.body(String::new())?).await
            }
        }
    }

    pub async fn post(&self, path: &str, content_type: &str, body: &str) -> Result<Response, Error> {
        match self {
            Self::Stack(stack) => stack.post(path, content_type, body).await,
            Self::Database(routes) => {
                call(
                    routes,
                    Request::post(path).header(header::CONTENT_TYPE, content_type).body(body.to_owned())?,
                )
                .await
            }
        }
    }
}

async fn call(routes: &Router, request: Request<String>) -> Result<Response, Error> {
    let (head, body) = routes.clone().oneshot(request).await?.into_parts();
    Ok(http::Response::from_parts(head, to_bytes(body, usize::MAX).await?).into())
}
