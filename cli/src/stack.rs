//! A pipeline that is deployed as a CloudFormation stack. This module finds its Lambda functions through the stack's outputs,
//! and sends them requests.

use std::path::Path;

use aws_config::SdkConfig;
use reqwest::{Method, Response, StatusCode};
use serde_json::Value;
use tailcar::lambda::telemetry::Chain;

use crate::account::Account;
use crate::cloudformation::{self, Description, Values};
use crate::endpoint::endpoint;
use crate::function::{self, Function};
use crate::signed::{Client, Request};
use crate::table::plain;
use crate::{Error, samconfig};

pub struct Stack {
    /// The function `api`, which serves all reads.
    reads: Function,
    /// The function `operator`, which carries out all actions.
    acts: Function,
    /// A client of Lambda's own API.
    lambda: Client,
    pub aws: SdkConfig,
    pub outputs: Values,
    pub parameters: Values,
}

impl Stack {
    /// Reads the outputs of the CloudFormation stack `name`, and prints to standard error which stack and database are used.
    /// With `AWS_ENDPOINT_URL`, it looks for the stack in a local emulator of AWS.
    pub async fn find(name: &str, account: &Account) -> Result<Self, Error> {
        let config = account.load().await;
        let region = config.region().ok_or_else(|| no_region(account))?;
        let Description { outputs, parameters } = match cloudformation::describe(&config, name).await {
            Ok(description) => description,
            Err(cloudformation::Error::NoStack(message)) => {
                return Err(not_found(&message, region.as_ref(), account).into());
            }
            Err(error) => return Err(format!("cannot read stack {name}: {}", Chain(&error)).into()),
        };
        let database = outputs.get("OutboxDatabase").map(|name| format!(", with the database {name}"));
        eprintln!(
            "{}",
            plain(&format!("Using the stack {name} in {region}{}", database.unwrap_or_default()))
        );
        let lambda = Client::new(&config, &endpoint(&config, "Lambda").await?)?;
        let function = |id: &str| -> Result<Function, Error> {
            match (outputs.get(&format!("{id}Url")), outputs.get(&format!("{id}FunctionName"))) {
                (Some(url), _) => {
                    Ok(Function::AtUrl(Client::new(&config, &reachable(url, config.endpoint_url()))?))
                }
                (None, Some(name)) => Ok(Function::Invoked { lambda: lambda.clone(), name: name.clone() }),
                (None, None) => Err(format!("stack {name} has no {id}Url or {id}FunctionName output").into()),
            }
        };
        Ok(Self {
            reads: function("Api")?,
            acts: function("Operator")?,
            lambda,
            aws: config,
            outputs,
            parameters,
        })
    }

    pub fn output(&self, name: &str) -> Result<&str, Error> {
        Ok(self.outputs.get(name).ok_or(format!("the stack has no {name} output"))?)
    }

    /// Invokes the Lambda function `operator` directly, which needs the permission `lambda:InvokeFunction`. Its function URL
    /// would not do: that takes only actions such as a redrive, and not events such as those of the smoke test.
    pub async fn invoke_operator(&self, event: &Value) -> Result<Value, Error> {
        let response = function::invoke(&self.lambda, self.output("OperatorFunctionName")?, event).await?;
        let has_failed = !response.status().is_success();
        let text = response.text().await?;
        if has_failed {
            Err(format!("failed to invoke the operator: {text}").into())
        } else {
            Ok(serde_json::from_str(&text)?)
        }
    }

    /// Sends a GET request to Lambda's own API, and returns the JSON of its response.
    pub async fn read_lambda(&self, path: &str) -> Result<Value, Error> {
        let request = Request { service: "lambda", path, headers: &[], body: "" };
        let response = self.lambda.send(Method::GET, request).await?;
        if !response.status().is_success() {
            return Err(response.status().to_string().into());
        }
        Ok(serde_json::from_str(&response.text().await?)?)
    }

    pub async fn get(&self, path: &str, headers: &[(&str, &str)]) -> Result<Response, Error> {
        // Forms encode a space as `+`. A function URL passes that on as a literal space, which crashes the function's HTTP
        // library.
        let path = &match path.split_once('?') {
            Some((path, query)) => format!("{path}?{}", query.replace('+', "%20")),
            None => path.to_owned(),
        };
        let request = Request { service: "lambda", path, headers, body: "" };
        self.reads.send(Method::GET, request, None).await
    }

    pub async fn post(&self, path: &str, content_type: &str, body: &str) -> Result<Response, Error> {
        let headers = &[("content-type", content_type)];
        let caller = match self.acts {
            Function::AtUrl(_) => None,
            Function::Invoked { .. } => self.caller().await?,
        };
        self.acts
            .send(Method::POST, Request { service: "lambda", path, headers, body }, caller.as_deref())
            .await
    }

    /// Returns the ARN of the caller's credentials, for the audit log. Asking STS for it needs no permission.
    async fn caller(&self) -> Result<Option<String>, Error> {
        let identity = Box::pin(aws_sdk_sts::Client::new(&self.aws).get_caller_identity().send()).await;
        Ok(identity
            .map_err(|error| {
                format!("failed to get your identity from STS for the audit log: {}", Chain(&error))
            })?
            .arn)
    }
}

/// Words the error for a missing stack. `sam deploy` also reads a region and a profile from `samconfig.toml`,
/// and so may have deployed the stack elsewhere. The message then names the flags that would look there.
fn not_found(message: &str, region: &str, account: &Account) -> String {
    let searched = [("region", Some(region.to_owned())), ("profile", account.profile())];
    let flags = searched.into_iter().filter_map(|(name, searched)| {
        let of_sam = samconfig::parameter(Path::new(samconfig::FILE), name)?;
        (searched.as_ref() != Some(&of_sam)).then(|| format!("--{name} {of_sam}"))
    });
    match flags.collect::<Vec<_>>().join(" ") {
        flags if flags.is_empty() => format!("{message} in {region}"),
        flags => format!(
            "{message} in {region}; to look in the account and region from {}, add {flags}",
            samconfig::FILE
        ),
    }
}

/// Says why there is no region. The SDK does not tell a profile without a region from one that does not exist.
fn no_region(account: &Account) -> String {
    let cause =
        account.profile().map(|profile| format!(", since the profile {profile} has none or does not exist"));
    format!("no AWS region is configured{}: set AWS_REGION, or pass --region", cause.unwrap_or_default())
}

/// Returns the response if its status is a success, and otherwise an error with the API's explanation.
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
            "; reading requires the stack's ReadPolicyArn policy, and actions also require OperatePolicyArn"
        }
        StatusCode::BAD_GATEWAY => "; the function failed: see its log for details",
        _ => "",
    };
    Err(format!("{status}: {detail}{hint}").into())
}

/// Returns the address at which a Lambda function's `url` can be reached. That is `url` itself on AWS. A local emulator of AWS
/// serves the function under a path of the emulator's own address instead.
fn reachable(url: &str, emulator: Option<&str>) -> String {
    let id = url.trim_start_matches("https://").split('.').next().unwrap_or_default();
    emulator.map_or_else(|| url.to_owned(), |emulator| format!("{emulator}/_aws/lambda-url/{id}"))
}
