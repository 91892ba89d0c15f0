//! The *target* is what a subcommand works on: either a pipeline's CloudFormation stack, or a database. With a stack, requests
//! go to the HTTP API in its Lambda functions. With a database, the same API runs in this process.
//!
//! Only `--stack` chooses a stack, so the command never falls back from one target to the other, which might change the wrong
//! jobs. The chosen target is named on standard error.

use axum::Router;
use axum::body::to_bytes;
use axum::http::{self, Request, header};
use reqwest::Response;
use serde_json::Value;
use tailcar::repair::operator::Permission;
use tailcar::repair::operator::wire::{self, Report};
use tower::ServiceExt;
use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

use crate::Error;
use crate::account::Account;
use crate::database::Database;
use crate::stack::{Stack, checked};

const NO_TARGET: &str = "pass --stack NAME for a stack on AWS, or export DATABASE_URL for a database";

pub enum Target {
    Stack(Box<Stack>),
    Database(Router),
}

impl Target {
    pub async fn choose(stack: Option<String>, database: bool, account: &Account) -> Result<Self, Error> {
        match (stack, database) {
            (Some(_), true) => Err("pass either --stack or --database, not both".into()),
            (Some(name), false) => Ok(Self::Stack(Box::new(Stack::find(&name, account).await?))),
            (None, false) if !Database::is_configured() => Err(NO_TARGET.into()),
            (None, _) => Self::database(Database::from_environment(account).await?).await,
        }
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
        let (path, content_type, body) =
            ("/v1/pipeline/actions", "application/json", serde_json::to_string(request)?);
        let response = match self {
            Self::Stack(stack) => stack.post(path, content_type, &body).await?,
            // The person has logged in to the database, so its owner may delete and copy here, unlike in a console.
            Self::Database(routes) => {
                let post = Request::post(path).header(header::CONTENT_TYPE, content_type);
                call(routes, post.extension(Permission::of_command()).body(body)?).await?
            }
        };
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
