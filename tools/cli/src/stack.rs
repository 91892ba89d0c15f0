//! A deployed stack: finds the URLs of its functions, and asks them.

use reqwest::{Method, Response, StatusCode};
use serde_json::Value;
use tailcar::lambda::telemetry::Chain;

use crate::Error;
use crate::cloudformation::{self, Description, Values};
use crate::signed::{Client, Request};
use crate::table::plain;

/// There is no stack to be found, as opposed to one that cannot be reached.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct NoStack(String);

pub struct Stack {
    /// The function `api`.
    reads: Client,
    /// The function `operator`.
    acts: Client,
    /// Lambda's own API.
    lambda: Client,
    outputs: Values,
}

impl Stack {
    /// Reads the stack's outputs, and names it and its database on standard error. `AWS_ENDPOINT_URL` selects a local stack.
    pub async fn find(name: &str) -> Result<Self, Error> {
        let config = tailcar::lambda::aws::defaults().load().await;
        let region = config.region().ok_or(NoStack("no region: set AWS_REGION".to_owned()))?;
        let Description { outputs, parameters } = match cloudformation::describe(&config, name).await {
            Ok(description) => description,
            Err(cloudformation::Error::NoStack(message)) => return Err(NoStack(message).into()),
            Err(error) => return Err(format!("cannot read the stack {name}: {}", Chain(&error)).into()),
        };
        let database = database(&outputs, &parameters);
        eprintln!("{}", plain(&format!("Using the stack {name} in {region}, with {database}")));
        let client = |output: &str| {
            let url = outputs.get(output).ok_or(format!("the stack {name} has no output {output}"))?;
            Ok::<_, Error>(Client::new(&config, &reachable(url, config.endpoint_url()))?)
        };
        let lambda = Client::new(
            &config,
            config.endpoint_url().unwrap_or(&format!("https://lambda.{region}.amazonaws.com")),
        )?;
        Ok(Self { reads: client("ApiUrl")?, acts: client("OperatorUrl")?, lambda, outputs })
    }

    pub fn output(&self, name: &str) -> Result<&str, Error> {
        Ok(self.outputs.get(name).ok_or(format!("the stack has no output {name}"))?)
    }

    /// Not by its URL, which takes only the actions of people. Needs `lambda:InvokeFunction`.
    pub async fn invoke_operator(&self, event: &Value) -> Result<Value, Error> {
        let path = &format!("/2015-03-31/functions/{}/invocations", self.output("OperatorFunctionName")?);
        let headers = &[("content-type", "application/json")];
        let response =
            self.lambda.post(Request { service: "lambda", path, headers, body: &event.to_string() }).await?;
        let has_failed =
            !response.status().is_success() || response.headers().contains_key("x-amz-function-error");
        let text = response.text().await?;
        if has_failed {
            Err(format!("invoking the operator failed: {text}").into())
        } else {
            Ok(serde_json::from_str(&text)?)
        }
    }

    pub async fn get(&self, path: &str) -> Result<Response, Error> {
        let request = Request { service: "lambda", path, headers: &[], body: "" };
        Ok(self.reads.send(Method::GET, request).await?)
    }

    pub async fn post(&self, path: &str, content_type: &str, body: &str) -> Result<Response, Error> {
        let headers = &[("content-type", content_type)];
        Ok(self.acts.post(Request { service: "lambda", path, headers, body }).await?)
    }
}

/// The response, or an error with its explanation if its status is not a success.
pub async fn checked(response: Response) -> Result<Response, Error> {
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }
    let text = response.text().await?;
    let problem: Value = serde_json::from_str(&text).unwrap_or_default();
    let detail = problem["detail"].as_str().unwrap_or(&text);
    let hint = match status {
        StatusCode::FORBIDDEN => {
            "; reading needs the stack's policy ReadPolicyArn, acting also OperatePolicyArn"
        }
        StatusCode::BAD_GATEWAY => "; the function failed, its log says why",
        _ => "",
    };
    Err(format!("{status}: {detail}{hint}").into())
}

/// What the migrator reported. A stack of an earlier release has only its parameters, which may not name it.
fn database(outputs: &Values, parameters: &Values) -> String {
    let given = |name: &str| parameters.get(name).filter(|value| !value.is_empty());
    if let Some(reported) = outputs.get("OutboxDatabase") {
        return format!("the database {reported}");
    }
    match (given("DatabaseSecretArn"), given("DatabaseName"), given("DatabaseHost")) {
        (None, ..) if parameters.contains_key("DatabaseUrl") => "the database in its DatabaseUrl".to_owned(),
        (_, Some(name), Some(host)) => format!("the database {name} at {host}"),
        (_, Some(name), None) => format!("the database {name}"),
        (Some(_), None, _) => "the database in its secret".to_owned(),
        (None, None, _) => "a database that it does not name".to_owned(),
    }
}

/// The emulator serves a function's URL under a path of its own address.
fn reachable(url: &str, emulator: Option<&str>) -> String {
    let id = url.trim_start_matches("https://").split('.').next().unwrap_or_default();
    emulator.map_or_else(|| url.to_owned(), |emulator| format!("{emulator}/_aws/lambda-url/{id}"))
}
